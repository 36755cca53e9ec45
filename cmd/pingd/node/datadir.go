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

// keepName returns the settings with the name that the data directory has, unless --name
// gives one: the cluster knows the data under that name, whatever the host is called now.
func keepName(o config.Options, log *slog.Logger) config.Options {
	if _, given := o.Given["name"]; given || o.DataSlots || !o.Starts(config.Store) {
		return o
	}
	if name := replica.NodeName(o.Data, log); name != "" && name != o.Name {
		log.Info("the data directory keeps the name of its node", "name", name, "host", o.Name, "data", o.Data)
		o.AdminHost = append(o.AdminHost[:len(o.AdminHost):len(o.AdminHost)], o.Name) // browsers know the host
		o.Name = name
	}
	return o
}

// With --data-slots several store nodes share one directory, as the copies of a compose
// service share a volume. Each locks a numbered directory in it, its slot, and releases it
// when its process ends:
//
//	/data/slots.lock        held for a moment while a slot is chosen
//	/data/store-1/          data of node store-1, the founder: it starts the cluster
//	/data/store-1.lock      held as long as the process of that node lives
//	/data/store-2/ ...
//	/data/store-3.removed/  data of a node that the cluster removed
//
// A container that replaces another takes the lowest free slot. So when as many containers
// run as before, every node has its data again.

// slotLimit is the highest number of a slot: more nodes than any cluster has.
const slotLimit = 99

// slotPrefix begins the names of slots, which are the names of the nodes in them.
const slotPrefix = "store-"

// founderMark is a file in the slot of the node that starts the cluster.
const founderMark = "founder"

// errSlotsFull means that every slot is taken.
var errSlotsFull = errors.New("every slot is taken")

// dataSlot is a directory that only this process uses until release.
type dataSlot struct {
	name string // store-N, also the name of the node
	dir  string
	// founder is set if this node starts the cluster and the others join it. At most one
	// slot has the mark, and keeps it as long as its directory exists.
	founder bool

	lock *os.File
}

// useSlot claims a slot of the data directory and returns the settings of the node in it.
// Call done with the result of the node.
func useSlot(o config.Options, log *slog.Logger) (_ config.Options, done func(error) error, err error) {
	s, err := claimSlot(o.Data)
	if err != nil {
		return o, nil, err
	}
	o.Name, o.Data = s.name, s.dir
	if s.founder {
		o.Expect = 1 // this node alone; used only if --join finds no cluster
	}
	log.Info("claimed a data slot", "slot", s.name, "founder", s.founder)
	done = func(ended error) error {
		if !errors.Is(ended, replica.ErrRemoved) {
			return s.release()
		}
		// With the old data every next process in this slot would fail with the same
		// error; without it the process joins as a new node.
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
	choosing, err := lockFile(filepath.Join(dir, "slots.lock"), 0)
	if err != nil {
		return nil, err
	}
	defer choosing.Close()
	for n := 1; n <= slotLimit; n++ {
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

// prepare creates the directory of the slot, and marks its node as the founder if no slot
// in dir was ever used.
func (s *dataSlot) prepare(dir string) error {
	first, err := s.isFirst(dir)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return fmt.Errorf("make slot: %w", err)
	}
	mark := filepath.Join(s.dir, founderMark)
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

// isFirst reports whether dir has no other slot, and this slot is empty. An empty directory
// may exist: the process that created it was killed before it wrote the founder's mark.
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
	held, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return false, fmt.Errorf("list files of slot: %w", err)
	}
	return len(held) == 0, nil
}

// setAside renames the directory of the slot, replacing what was set aside before, so that
// the next process in the slot starts as a new node.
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

// release unlocks the slot, as the end of the process does too.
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
