package datacmd

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"pingd/kv/client"
)

// A snapshot of etcd is recognized before the cluster is contacted.
func TestSnapshotOfEtcdIsExplained(t *testing.T) {
	path := filepath.Join(t.TempDir(), "snapshot.db")
	firstPage := append(make([]byte, 16), 0xed, 0xda, 0x0c, 0xed, 2, 0, 0, 0)
	if err := os.WriteFile(path, firstPage, 0o600); err != nil {
		t.Fatal(err)
	}
	std := Streams{Out: io.Discard, Err: io.Discard}
	if err := Check(path, std); !errors.Is(err, errEtcdDatabase) {
		t.Errorf("check: %v", err)
	}
	if err := (&Restore{File: path}).Load(t.Context(), nil, std); !errors.Is(err, errEtcdDatabase) {
		t.Errorf("restore: %v", err)
	}
}

func TestEtcdLoginFromEnvironment(t *testing.T) {
	for _, c := range []struct{ url, user, password, want string }{
		{"etcd://h1", "ann:a:b", "ignored", "ann a:b"},
		{"etcd://h1", "ann", "hush", "ann hush"},
		{"etcd://bob:own@h1", "ann:hush", "", "bob own"},
	} {
		t.Setenv("ETCDCTL_USER", c.user)
		t.Setenv("ETCDCTL_PASSWORD", c.password)
		source, err := (&Restore{File: c.url}).etcdSource()
		if got := source.User + " " + source.Password; err != nil || got != c.want {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}

// A node that is catching up must not make the cluster look empty.
func TestEtcdCensusIgnoresLaggingNodes(t *testing.T) {
	got := newestEtcdCensus([]client.NodeReply{
		{Reply: ""},
		{Reply: "# Etcd\r\netcd_revision:9\r\netcd_keys:5\r\netcd_bridged_keys:2\r\netcd_quota_bytes:1000\r\n"},
		{Reply: "# Etcd\r\netcd_revision:2\r\netcd_keys:0\r\n"},
	})
	if want := (etcdCensus{keys: 3, quota: 1000}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
