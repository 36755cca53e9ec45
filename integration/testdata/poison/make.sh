#!/bin/bash
# Writes the data directories of recover_test.go with pingd 0.2, whose log entries have no budget
# for COPY: ./make.sh PINGD-0.2
set -eu
pingd=$1 port=16379
write() { # NAME LOG-STORE BYTES SCRIPT
	dir=$(mktemp -d)
	(ulimit -d 400000; exec "$pingd" --role=store --name=s1 --data="$dir" --log-store="$2" --redis-addr=127.0.0.1:$port \
		--raft-addr=127.0.0.1:$((port + 1)) --sentinel-addr=off --admin-addr=off 2>/dev/null) &
	until [ "$(redis-cli -p $port set precious 1 2>/dev/null)" = OK ]; do sleep 0.1; done
	redis-cli -p $port setrange s "$3" x
	timeout 2 redis-cli -p $port eval "$4" 0 || true
	kill -9 $! 2>/dev/null || true
	wait
	fallocate --dig-holes "$dir"/wal/*.wal 2>/dev/null || true
	tar --sparse --owner=0 --group=0 -czf "$1.tar.gz" -C "$dir" .
	rm -r "$dir"
}
write memory wal 1000000 "for i=1,100000 do redis.call('copy','s','s'..i) end"
write time bolt 10000000 "while true do redis.call('copy','s','t','replace') end"
