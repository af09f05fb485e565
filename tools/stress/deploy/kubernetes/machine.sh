# PID 1 of machine $NUMBER, which is one of $MACHINES and runs containers from the archives $IMAGES.
source /tools/kubernetes/daemons.sh

# cluster.py plugs it in.
retry ip address add "10.200.0.1$NUMBER/24" dev eth0
ip link set eth0 up
ip route add 10.202.0.0/24 dev eth0
for other in ${MACHINES/$NUMBER/}; do
  ip route add "10.201.$other.0/24" via "10.200.0.1$other"
done
mkdir -p /etc/cni/net.d
sed "s/NUMBER/$NUMBER/" pods.conflist > /etc/cni/net.d/pods.conflist

start containerd --config containerd.toml
retry ctr version
if [ ! -e /var/imported ]; then
  for image in $IMAGES; do
    ctr --namespace k8s.io images import "$image"
  done
  touch /var/imported
fi
start kubelet --config kubelet.yaml --kubeconfig "$KUBECONFIG" --node-ip "10.200.0.1$NUMBER"
start_proxy
wait
