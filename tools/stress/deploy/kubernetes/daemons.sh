# What control.sh and machine.sh share. Hosts are in 10.200.0.0/24, the pods of machine N in 10.201.N.0/24, and
# Services in 10.202.0.0/24. No other network has a route.
set -euo pipefail
[ $$ = 1 ]
API=10.200.0.1
cd /tools/kubernetes
echo "nameserver $API" > /etc/resolv.conf
echo 1 > /proc/sys/net/ipv4/ip_forward

start() {
  "$@" &>> "/var/log/$1.out" &
}

retry() {
  for _ in {1..300}; do
    "$@" &> /dev/null && return
    sleep 1
  done
  "$@"
}

# The size of the conntrack table is a setting of the real machine, which 0 leaves alone.
start_proxy() {
  start kube-proxy --kubeconfig "$KUBECONFIG" --cluster-cidr 10.201.0.0/16 --conntrack-max-per-core 0 --oom-score-adj 0 "$@"
}
