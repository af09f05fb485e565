# PID 1 of the control plane. This host also has the machines' switch, DNS, and the operator's shell.
source /tools/kubernetes/daemons.sh

ip link add lan address 02:00:00:00:01:00 up type bridge
ip address add $API/24 dev lan
ip route add 10.202.0.0/24 dev lan
# A switch does not filter.
[ ! -e /proc/sys/net/bridge ] || echo 0 > /proc/sys/net/bridge/bridge-nf-call-iptables

token=$(openssl rand -hex 16)
echo "$token,admin,admin,system:masters" > /etc/api.tokens
openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=api -addext subjectAltName=IP:$API -keyout /etc/api.key -out /etc/api.crt
kubectl config set-cluster test --server https://$API:6443 --certificate-authority /etc/api.crt --embed-certs
kubectl config set-credentials admin --token "$token"
kubectl config set-context test --cluster test --user admin
kubectl config use-context test

start etcd --data-dir /var/etcd --unsafe-no-fsync
start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $API \
  --service-cluster-ip-range 10.202.0.0/24 --kubelet-preferred-address-types InternalIP \
  --tls-cert-file /etc/api.crt --tls-private-key-file /etc/api.key \
  --token-auth-file /etc/api.tokens --authorization-mode RBAC \
  --service-account-{,signing-}key-file=/etc/api.key --service-account-issuer https://$API
retry kubectl get --raw /readyz
for program in kube-controller-manager kube-scheduler; do
  start $program --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0
done
# It needs the name of some node.
start_proxy --hostname-override m1
start coredns -conf Corefile
wait
