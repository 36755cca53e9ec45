package replica

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"pingd/kv/replica/fsm"
	"pingd/kv/replica/logstore"
	"pingd/kv/replica/membership"
)

// ErrOtherName means that a data directory belongs to a node with a different name.
var ErrOtherName = errors.New("it belongs to another node")

// nameFact is the fact that holds the name of the data directory's node.
const nameFact = "name"

// NodeName returns the name of the node that a data directory belongs to. It returns "" if no node
// has used the directory, or if the directory cannot be read, in which case New reports the reason.
func NodeName(dir string, log *slog.Logger) string {
	// A node that is rebuilding itself has moved its store aside, so the record of the rebuild has
	// the name.
	if d, _ := readDivergence(dir); d.Step == stepMoving || d.Step == stepJoining {
		return d.Name
	}
	if _, err := os.Stat(filepath.Join(dir, "stable.db")); errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	var name string
	kind, err := logstore.ReadFact(dir, nameFact, &name) // kind is the kind of log store, or "" if there is none
	if err != nil || name != "" || kind == "" {
		return name
	}
	// An older version has written the directory, and has not stored the name.
	store, err := logstore.Open(dir, kind, newRaftLogger(log))
	if err != nil {
		return ""
	}
	defer store.Close()
	if name, err = inferName(store); err != nil {
		return ""
	}
	return name
}

// checkAndSaveName records the node's name in its data directory. It refuses a directory that
// belongs to another node, because the cluster knows that data only under the other name.
func (r *Replica) checkAndSaveName() error {
	var name string
	if _, err := r.store.Fact(nameFact, &name); err != nil || name == r.cfg.Name {
		return err
	}
	if name == "" {
		var err error
		if name, err = inferName(r.store); err != nil {
			return err
		}
	}
	var cluster struct{ ID string }
	if _, err := r.store.Fact("cluster", &cluster); err != nil {
		return err
	}
	if cluster.ID != "" && name != "" && name != r.cfg.Name {
		return fmt.Errorf("open data directory %q as node %s: %w, %s\nhint: --name=%[4]s, or no --name, continues with its data; a new node needs an empty directory: --name=%[2]s --data=%[1]s-%[2]s",
			r.cfg.Dir, r.cfg.Name, ErrOtherName, name)
	}
	return r.store.SetFact(nameFact, r.cfg.Name)
}

// inferName returns the node name of a directory that was written by an older version, which did
// not store the name. It searches the founders (the nodes that formed the cluster), the newest
// snapshot and the log for a member with the directory's instance, and returns "" if there is none.
func inferName(s *logstore.Store) (name string, err error) {
	var instance string
	if found, err := s.Fact(instanceFact, &instance); err != nil || !found {
		return "", err
	}
	var cluster struct{ Founders []membership.Founder }
	if _, err := s.Fact("cluster", &cluster); err != nil {
		return "", err
	}
	for _, f := range cluster.Founders {
		if f.Instance == instance {
			name = f.Name
		}
	}
	list, err := s.Snapshots.List()
	if err != nil {
		return "", fmt.Errorf("list snapshots: %w", err)
	}
	if len(list) > 0 {
		_, rc, err := s.Snapshots.Open(list[0].ID)
		if err != nil {
			return "", fmt.Errorf("read snapshot: %w", err)
		}
		members, err := fsm.SnapshotMembers(rc)
		if err := errors.Join(err, rc.Close()); err != nil {
			return "", err
		}
		for _, n := range members {
			if n.Instance == instance {
				name = n.Name
			}
		}
	}
	if name != "" {
		return name, nil
	}
	return nameInLog(s, instance)
}

// nameInLog returns the name in the first member record in the log that has the given instance.
func nameInLog(s *logstore.Store, instance string) (string, error) {
	logs := s.Logs.LogStore // bypasses the wrapper, which would count these reads as growth of the log
	first, err1 := logs.FirstIndex()
	last, err2 := logs.LastIndex()
	if err := errors.Join(err1, err2); err != nil {
		return "", fmt.Errorf("read log: %w", err)
	}
	var dec fsm.Decoder
	for i := max(first, 1); i <= last; i++ {
		var l raft.Log
		if err := logs.GetLog(i, &l); err != nil {
			return "", fmt.Errorf("read log entry %d: %w", i, err)
		}
		if l.Type != raft.LogCommand {
			continue
		}
		e, err := dec.Entry(l.Data)
		if err != nil || e.Kind != fsm.KindMember {
			continue
		}
		var n fsm.NodeInfo
		if json.Unmarshal(e.Payload, &n) != nil {
			continue
		}
		if n.Instance == instance {
			return n.Name, nil
		}
	}
	return "", nil
}
