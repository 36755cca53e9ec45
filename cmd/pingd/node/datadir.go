package node

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"pingd/cmd/pingd/config"
	"pingd/kv/replica"
)

// withStoredName returns o with the node name that is recorded in the data directory, unless --name
// is set. The cluster knows the node by that name even if the host has been renamed since.
func withStoredName(o config.Options, log *slog.Logger) config.Options {
	if _, given := o.Given["name"]; given || o.DataSlots || !o.Starts(config.Store) {
		return o
	}
	if name := replica.NodeName(o.Data, log); name != "" && name != o.Name {
		log.Info("using the node name recorded in the data directory", "name", name, "host", o.Name, "data", o.Data)
		o.AdminHost = append(o.AdminHost[:len(o.AdminHost):len(o.AdminHost)], o.Name) // browsers use the host name
		o.Name = name
	}
	return o
}

// With --data-slots, several store nodes share one directory, for example the replicas of a compose
// service that share a volume. Each node locks a numbered subdirectory, its slot, until its process
// exits:
//
//	/data/slots.lock        held for a moment while a slot is chosen
//	/data/store-1/          data of node store-1, the founder: it starts the cluster
//	/data/store-1.lock      held as long as the process of that node lives
//	/data/store-2/ ...
//	/data/store-3.removed/  data of a node that the cluster removed
//
// A new container takes the lowest free slot. Once as many containers run as before, all nodes are
// back with their data.

// maxSlots is the highest slot number. No cluster has that many nodes.
const maxSlots = 99

// slotPrefix is the prefix of slot names. A node is named after its slot.
const slotPrefix = "store-"

// founderMarkerFile marks the slot of the node that starts the cluster.
const founderMarkerFile = "founder"

// errSlotsFull means that every slot is taken.
var errSlotsFull = errors.New("every slot is taken")

// dataSlot is a directory that only this process uses until release.
type dataSlot struct {
	name string // store-N, also the name of the node
	dir  string
	// founder is set if this node starts the cluster and the other nodes join it. At most one slot
	// has the marker file, and it keeps the file as long as its directory exists.
	founder bool

	lock *os.File
}

// useSlot claims a slot in the data directory and returns the settings for the node in that slot.
// When the node has stopped, the caller must call done with the node's error.
func useSlot(o config.Options, log *slog.Logger) (_ config.Options, done func(error) error, err error) {
	s, err := claimSlot(o.Data)
	if err != nil {
		return o, nil, err
	}
	o.Name, o.Data = s.name, s.dir
	if s.founder {
		o.Expect = 1 // form a cluster alone, unless --join finds an existing one
	}
	log.Info("claimed a data slot", "slot", s.name, "founder", s.founder)
	done = func(nodeErr error) error {
		if !errors.Is(nodeErr, replica.ErrRemoved) {
			return s.release()
		}
		// With the old data, every later process in this slot would fail with the same error.
		// Without it, the next process joins as a new node.
		log.Warn("the cluster removed this node; its data is set aside", "slot", s.name)
		return errors.Join(s.setAside(), s.release())
	}
	return o, done, nil
}

// claimSlot locks the lowest free slot below dir, which is created if absent.
func claimSlot(dir string) (*dataSlot, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("make directory of slots: %w", err)
	}
	// Without this lock two processes that start together could both become founder.
	choosing, err := lockFile(filepath.Join(dir, "slots.lock"), 0 /* wait for the lock */)
	if err != nil {
		return nil, err
	}
	defer choosing.Close()
	for n := 1; n <= maxSlots; n++ {
		name := slotPrefix + strconv.Itoa(n)
		held, err := lockFile(filepath.Join(dir, name+".lock"), syscall.LOCK_NB)
		if errors.Is(err, syscall.EWOULDBLOCK) {
			continue
		}
		if err != nil {
			return nil, err
		}
		s := &dataSlot{name: name, dir: filepath.Join(dir, name), lock: held}
		if err := s.prepare(dir); err != nil {
			return nil, errors.Join(err, s.release())
		}
		return s, nil
	}
	return nil, fmt.Errorf("claim a slot below %s: %w", dir, errSlotsFull)
}

// prepare creates the slot's directory, and marks its node as the founder if no slot in dir has
// ever been used.
func (s *dataSlot) prepare(dir string) error {
	first, err := s.isFirst(dir)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return fmt.Errorf("make slot: %w", err)
	}
	mark := filepath.Join(s.dir, founderMarkerFile)
	if first {
		if err := os.WriteFile(mark, nil, 0o600); err != nil {
			return fmt.Errorf("mark founder: %w", err)
		}
	}
	_, err = os.Stat(mark)
	s.founder = err == nil
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("look for founder: %w", err)
	}
	return nil
}

// isFirst reports whether dir has no other slot and this slot is missing or empty. The slot is
// empty if the process that created it was killed before it wrote the marker file.
func (s *dataSlot) isFirst(dir string) (bool, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return false, fmt.Errorf("list slots: %w", err)
	}
	for _, e := range entries {
		if e.IsDir() && strings.HasPrefix(e.Name(), slotPrefix) && e.Name() != s.name {
			return false, nil
		}
	}
	files, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return false, fmt.Errorf("list files of slot: %w", err)
	}
	return len(files) == 0, nil
}

// setAside renames the slot's directory, so that the next process in the slot starts as a new node.
// It replaces any directory that was set aside earlier.
func (s *dataSlot) setAside() error {
	old := s.dir + ".removed"
	if err := os.RemoveAll(old); err != nil {
		return fmt.Errorf("set slot aside: %w", err)
	}
	if err := os.Rename(s.dir, old); err != nil {
		return fmt.Errorf("set slot aside: %w", err)
	}
	return nil
}

// release unlocks the slot. The lock is also released when the process exits.
func (s *dataSlot) release() error {
	if err := s.lock.Close(); err != nil {
		return fmt.Errorf("release slot %s: %w", s.name, err)
	}
	return nil
}

// lockFile opens path and locks it; how is LOCK_NB, or 0 to wait for the lock.
func lockFile(path string, how int) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open lock: %w", err)
	}
	for {
		err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|how)
		if !errors.Is(err, syscall.EINTR) {
			break
		}
	}
	if err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return f, nil
}
