# PID 1 of the host, until it becomes systemd.
set -euo pipefail
[ $$ = 1 ]
# Most of these would reach for the real machine's kernel or console.
for unit in console-getty.service getty-static.service containerd.service e2scrub_reap.service timers.target \
  systemd-{random-seed,binfmt,sysctl,pstore}.service \
  sys-fs-fuse-connections.mount sys-kernel-{config,debug,tracing}.mount dev-hugepages.mount; do
  ln -sf /dev/null "/etc/systemd/system/$unit"
done
# journald would poll this link to /dev/null.
rm /dev/kmsg
# The name that the guide advertises.
ip address add 192.0.2.1/32 dev lo
echo "192.0.2.1 host1.example.com host1" >> /etc/hosts
exec env --ignore-environment container=other /lib/systemd/systemd
