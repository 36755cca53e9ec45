#!/bin/sh
# Runs after removal and upgrade. A purge deletes the settings and log files. The data always stays, and
# so do the secret and the certificates, which the data may depend on.
set -e
[ ! -d /run/systemd/system ] || systemctl daemon-reload || true
case "$1" in
remove | 0)
	[ ! -e /var/lib/pingd ] || echo "pingd: the data is still in /var/lib/pingd, settings in /etc/pingd.conf and /etc/pingd"
	;;
purge)
	rm -rf /etc/pingd.conf /var/log/pingd /var/log/private/pingd
	rmdir /etc/pingd 2>/dev/null || true
	[ ! -e /var/lib/pingd ] || echo "pingd: the data is still in /var/lib/pingd"
	;;
esac
