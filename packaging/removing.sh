#!/bin/sh
# Runs before removal and upgrade: dpkg says remove or upgrade, rpm 0 or 1.
set -e
case "$1" in remove | 0) ;; *) exit 0 ;; esac
[ -d /run/systemd/system ] || exit 0
systemctl disable pingd || true
# On Debian, an administrator may forbid packages to stop services. Status 104 also means "allowed".
if [ ! -x /usr/sbin/policy-rc.d ] || /usr/sbin/policy-rc.d pingd stop || [ $? = 104 ]; then
	systemctl stop pingd || true
else
	echo "pingd: policy-rc.d forbids a stop; to stop the service: systemctl stop pingd"
fi
