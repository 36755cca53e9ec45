#!/bin/sh
# Runs after installation and upgrade, for dpkg and rpm. It changes no file that is there already.
set -e
case "$1" in abort-*) exit 0 ;; esac # dpkg went back to what was there
running=
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
	if systemctl is-active --quiet pingd; then running=yes; fi
fi

# On Debian, an administrator may forbid packages to restart services. Status 104 also means "allowed".
forbidden=
if [ "$running" ] && [ -x /usr/sbin/policy-rc.d ]; then
	/usr/sbin/policy-rc.d pingd restart || [ $? = 104 ] || forbidden=yes
fi

# Of an earlier installation the service may hold the name, by DynamicUser, as long as it runs.
if [ "$running" ] && [ -z "$forbidden" ] && ! grep -q '^pingd:' /etc/passwd && getent passwd pingd >/dev/null; then
	systemctl stop pingd
fi
getent group pingd >/dev/null || groupadd --system pingd
getent passwd pingd >/dev/null ||
	useradd --system --gid pingd --home-dir /var/lib/pingd --no-create-home --shell /usr/sbin/nologin pingd

[ -e /etc/pingd ] || install -d -m 750 -g pingd /etc/pingd # for certificates
if ! [ -e /etc/pingd.conf ]; then
	install -m 644 /usr/share/pingd/pingd.conf /etc/pingd.conf.new
	mv /etc/pingd.conf.new /etc/pingd.conf
fi

if [ "$forbidden" ]; then
	echo "pingd: policy-rc.d forbids a restart, so the previous version keeps running until: systemctl restart pingd"
elif [ "$running" ]; then
	# Versions 0.1 and 0.2 do not pass their sockets to systemd themselves. Later versions do not depend on this.
	/usr/bin/pingd keep-ports "$(systemctl show pingd --value -p MainPID)" --config=/etc/pingd.conf >/dev/null 2>&1 || true
	systemctl restart pingd || echo "pingd: the service does not start; the reason: journalctl -u pingd -n 20"
elif [ -d /run/systemd/system ]; then
	systemctl is-enabled --quiet pingd || echo "pingd: settings are in /etc/pingd.conf; start it: systemctl enable --now pingd"
else
	echo "pingd: start it: pingd --config=/etc/pingd.conf"
fi

earlier=
for file in /etc/systemd/system/pingd.service /usr/local/bin/pingd; do
	if [ -e "$file" ]; then earlier="$earlier $file"; fi
done
if [ "$earlier" ]; then
	echo "pingd: files of an earlier installation come before those of this package. To use the package, with the same data and settings:"
	echo "  rm$earlier && systemctl daemon-reload && systemctl reenable pingd && systemctl restart pingd"
fi
