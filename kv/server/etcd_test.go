package server

import (
	"strings"
	"testing"

	"pingd/integration/testkit"
	"pingd/kv/engine"
	"pingd/kv/engine/mvcc"
)

// etcdPut is a PINGD.ETCD command, as a client sends it.
func etcdPut(key, val string) string {
	cmd := engine.EtcdCommand(&mvcc.Request{Op: mvcc.Op{Put: &mvcc.Put{Key: []byte(key), Value: []byte(val)}}})
	return encodeCommand(string(cmd.Args[0]), string(cmd.Args[1]))
}

func TestEtcdCommandIsForOperators(t *testing.T) {
	testkit.InBothTiers(t, func(t *testing.T) {
		srv := startServer(t, nil)
		operator, writer, watcher := srv.dial(), srv.dial(), srv.dial()
		operator.exchange("ACL SETUSER al on nopass ~* +@write", "+OK\r\n")
		writer.exchange("AUTH al x", "+OK\r\n")
		writer.send(etcdPut("a", "1"))
		writer.want("-NOPERM this user has no permissions to run the 'pingd.etcd' command\r\n")
		operator.exchange("PINGD.EXTEND 1", "-ERR renew the leases through etcd's API\r\n")
		operator.exchange("MULTI", "+OK\r\n")
		operator.send(etcdPut("a", "1"))
		operator.want("-ERR Command not allowed inside a transaction\r\n")
		operator.exchange("DISCARD", "+OK\r\n")
		operator.exchange("INFO etcd", bulk(""))

		// Neither MONITOR nor the slow log shows the request, which may contain secrets.
		operator.exchange("CONFIG SET slowlog-log-slower-than 0", "+OK\r\n")
		watcher.exchange("MONITOR", "+OK\r\n")
		operator.send(etcdPut("a", "secret"))
		if response, err := mvcc.DecodeResponse([]byte(operator.readBulk())); err != nil || response.Revision != 2 {
			t.Fatalf("%+v, %v", response, err)
		}
		operator.send("INFO etcd\r\n")
		if info := operator.readBulk(); !strings.HasPrefix(info, "# Etcd\r\netcd_revision:2\r\netcd_compacted_revision:0\r\netcd_keys:1\r\n") {
			t.Errorf("INFO etcd: %q", info)
		}
		operator.send("SLOWLOG GET\r\nECHO end\r\n")
		if shown := watcher.readUntil(`"end"`+"\r\n") + operator.readUntil("end\r\n"); strings.Contains(shown, "secret") || !strings.Contains(shown, "INFO") {
			t.Errorf("MONITOR and SLOWLOG show %q", shown)
		}
	})
}
