# host.sh COMMAND...: PID 1 of a host's new namespaces. It builds the host's view of the system, and becomes the command.
# host.py starts it in the host's folder, and sets the variables.
set -euo pipefail
[ $$ = 1 ] || { echo "not in new namespaces" >&2; exit 2; }

mount -t overlay overlay -o "lowerdir=$BASE,upperdir=$PWD/upper,workdir=$PWD/work" root
cd root
mount --mkdir --bind -o ro "$CACHE" cache
mount --mkdir --bind -o ro "$TOOLS" tools
mount --mkdir --bind "$SHARED" shared
mount -t tmpfs -o mode=755 run run

# The kernel's settings are those of the real machine, so they are read-only.
mount -t proc proc proc
mount -t sysfs -o ro sysfs sys
for part in proc/{sys,sysrq-trigger,irq,bus,fs}; do
  [ ! -e "$part" ] || mount --bind -o ro "$part" "$part"
done

# shadow SETTING VALUE: puts a plain file in the place of a kernel setting.
shadow() {
  echo "$2" > "run/${1##*/}"
  mount --bind "run/${1##*/}" "proc/sys/$1"
}
shadow kernel/random/boot_id "$(cat /proc/sys/kernel/random/uuid)"

if [ -z "$CONTROLLERS" ]; then
  mount -t cgroup2 cgroup2 sys/fs/cgroup
else
  # A host for containers.
  mount -t tmpfs cgroups sys/fs/cgroup
  for controller in $CONTROLLERS; do
    mount --mkdir -t cgroup -o "${controller/name=/none,name=}" cgroup "sys/fs/cgroup/${controller#name=}"
  done
  # These settings belong to the host's network namespace.
  mount --bind proc/sys/net proc/sys/net
  mount -o remount,bind,rw proc/sys/net
  # The kubelet insists on setting these.
  for setting in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops,keys/root_maxkeys,keys/root_maxbytes}; do
    shadow "$setting" 0
  done
  # The overlays of containers cannot be stored on another overlay.
  mkdir -p ../var/log
  ln -sfn /run ../var/run
  mount --bind ../var var
fi

mount -t tmpfs -o mode=755 dev dev
cp -a /dev/{null,zero,full,random,urandom,tty,fd,stdin,stdout,stderr} dev
ln -s null dev/kmsg
mkdir dev/shm
mount --mkdir -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
# In a container, systemd skips the lines of fstab that name /dev.
mount --mkdir -t tmpfs -o mode=700 disks disks
for disk in $DISKS; do
  cp -a "${disk#*=}" "disks/${disk%=*}"
done

pivot_root . mnt
hash -r
umount -l /mnt
mount --make-rshared /

hostname "$NAME"
echo "$NAME" > /etc/hostname
echo "127.0.0.1 localhost" > /etc/hosts
md5sum <<< "$NAME" | cut -c -32 > /etc/machine-id
: > /etc/resolv.conf
ip link set lo up
echo "host is isolated"
exec "$@"
