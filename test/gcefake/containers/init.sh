# The first process of a container: it adjusts the kernel's file systems and then runs systemd.
#
# The kernel is the host's, so systemd-nspawn mounts /proc/sys and /sys read-only, except for the
# container's own network settings.

# systemd starts udev only if /sys is writable. /sys itself is a tmpfs here; the sysfs directories
# below it stay read-only, except for those of the devices for which udevadm requests events.
mount -o remount,bind,rw /sys
for dir in /sys/devices/virtual/block /sys/devices/virtual/net; do
  mount --bind $dir $dir
  mount -o remount,rw $dir # also the superblock, which belongs to the network namespace
done

override() {
  mkdir -p "/run/systemd/system/$1.service.d"
  printf '[Service]\n%b\n' "$2" >"/run/systemd/system/$1.service.d/container.conf"
}
# udevadm stops at the first read-only device.
override systemd-udev-trigger 'ExecStart=\nExecStart=-udevadm trigger -c add -s net\nExecStart=-udevadm trigger -c add -s block -y loop*'
# Google's guest agent sets the I/O scheduler of every block device, including the host's loop devices.
override google-guest-agent ReadOnlyPaths=/sys/devices/virtual/block

# systemd would mount these file systems of the host's kernel writable.
for fs in config debug tracing; do
  ln -s /dev/null /run/systemd/system/sys-kernel-$fs.mount
done

# The host agent sets these and reads them back. Plain files with the kernel's defaults stand in.
mkdir /run/kernel-settings
for setting in dirty_background_bytes=0 dirty_bytes=0 swappiness=60; do
  name=${setting%=*}
  echo "${setting#*=}" >"/run/kernel-settings/$name"
  mount --bind "/run/kernel-settings/$name" "/proc/sys/vm/$name"
done

exec /lib/systemd/systemd
