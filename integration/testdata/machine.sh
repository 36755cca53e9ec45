# machine.sh ROOT SHARED CGROUP: boots systemd as the first process of a copy of the machine in ROOT, with the
# directory SHARED at /mnt. It runs in namespaces of its own, of mounts, processes, cgroups, names and network.
set -e
mount --make-rprivate /
ip link set lo up
mount -t tmpfs tmpfs /mnt
mkdir /mnt/upper /mnt/work /mnt/root /mnt/cgroup
mount -t overlay -o "lowerdir=$1,upperdir=/mnt/upper,workdir=/mnt/work" overlay /mnt/root

# Two instances of systemd in one cgroup would take each other's services for their own.
mount -t cgroup2 cgroup2 /mnt/cgroup
mkdir "/mnt/cgroup/$3"
echo 0 >"/mnt/cgroup/$3/cgroup.procs"

cd /mnt/root
for dir in proc sys dev; do mount --rbind "/$dir" "$dir"; done
for dir in run tmp; do mount -t tmpfs tmpfs "$dir"; done
mount --bind "$2" mnt
mkdir -p old etc/systemd/system
rm -f etc/hostname # systemd would replace the name of the namespace
# Start the journal only. The other services of a boot would configure the kernel of the host.
rm -rf lib/systemd/system/*.target.wants etc/systemd/system/*.target.wants usr/sbin/policy-rc.d
printf '[Unit]\nDefaultDependencies=no\nWants=systemd-journald.service\nAfter=systemd-journald.service\n' >etc/systemd/system/test.target
pivot_root . old
cd /
umount -l /old
export container=lxc
# The root is shared because the credentials of a service are a mount of its own.
exec unshare --cgroup sh -ec '
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount --make-rshared /
exec /lib/systemd/systemd --system --unit=test.target --log-target=console --show-status=no'
