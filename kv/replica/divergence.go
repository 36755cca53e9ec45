package replica

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"pingd/kv/replica/logstore"
)

// The files that a node adds to its data directory when its data has diverged.
const (
	DivergenceFile = "divergence.json" // holds the JSON encoding of a divergence
	DivergedDir    = "diverged"        // one data directory for each rebuild, named by its time
)

// rebuildStep is how far a node has come in replacing its diverged data. Each step is on disk
// before the node acts on it, so the next process can continue after a crash at any point.
//
//	step     │ ends when                                      │ next step
//	─────────┼────────────────────────────────────────────────┼──────────
//	settled  │ a comparison finds that the data differs       │ waiting
//	waiting  │ nothing is in the way (see rebuilder.obstacle) │ moving
//	         │ a comparison finds that the data agrees        │ settled
//	moving   │ the next Replica has moved the files aside     │ joining
//	joining  │ the new data has been compared                 │ settled, or waiting if it differs
type rebuildStep string

const (
	// stepSettled means that no rebuild is under way.
	stepSettled rebuildStep = ""
	// stepWaiting means that the node does not serve, but still keeps its log and votes.
	stepWaiting rebuildStep = "waiting"
	// stepMoving means that any part of the files may have been moved aside.
	stepMoving rebuildStep = "moving"
	// stepJoining means that the node started with an empty log. It must join its cluster, and
	// must not form a new cluster whatever its flags say.
	stepJoining rebuildStep = "joining"
)

// divergence is the durable record of a node's diverged data and of its rebuilds. It is a file
// rather than a fact of the store, because it has to outlive the files that are set aside.
type divergence struct {
	Step     rebuildStep `json:"step,omitempty"`
	Name     string      `json:"name"`
	Cluster  string      `json:"cluster"`
	Instance string      `json:"instance"` // the random ID of the data directory that has diverged

	Peers    []string    `json:"peers,omitempty"`    // bus addresses of the other members
	Rebuilds []time.Time `json:"rebuilds,omitempty"` // times of the latest rebuilds, oldest first
	Kept     string      `json:"kept,omitempty"`     // the directory in DivergedDir that has the last diverged data
	// DropSnapshots are older snapshots of the diverged data, which are deleted to make room.
	DropSnapshots []string `json:"drop_snapshots,omitempty"`
}

// readDivergence returns the record of a data directory, or the zero value if it has none.
func readDivergence(dir string) (d divergence, err error) {
	path := filepath.Join(dir, DivergenceFile)
	_, err = os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, fs.ErrPermission) {
		return d, nil // if dir is unusable, opening the store says why
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return d, fmt.Errorf("read the record of diverged data: %w", err)
	}
	err = json.Unmarshal(text, &d)
	if err == nil && !d.valid() {
		err = errors.New("its contents are not valid")
	}
	if err != nil {
		return divergence{}, fmt.Errorf("read %s: %w\nhint: replace this node: mv %s %[3]s.damaged, then start it with the same flags and --join to another node", path, err, dir)
	}
	return d, nil
}

func (d *divergence) valid() bool {
	switch d.Step {
	case stepSettled, stepWaiting, stepJoining:
		return d.Kept == "" || filepath.IsLocal(d.Kept)
	case stepMoving:
		return filepath.IsLocal(d.Kept)
	}
	return false
}

// write replaces the record of a data directory atomically and durably.
func (d *divergence) write(dir string) error {
	text, err := json.MarshalIndent(d, "", "  ")
	if err != nil {
		return err
	}
	path := filepath.Join(dir, DivergenceFile)
	temporary := path + ".tmp"
	if err := errors.Join(os.WriteFile(temporary, append(text, '\n'), 0o600), syncPath(temporary)); err != nil {
		return err
	}
	if err := os.Rename(temporary, path); err != nil {
		return err
	}
	return syncPath(dir)
}

// syncPath syncs a file or a directory.
func syncPath(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

// keptPath returns where the last diverged data is, or "" if it has been deleted.
func (d *divergence) keptPath(dir string) string {
	if d.Kept == "" {
		return ""
	}
	return filepath.Join(dir, DivergedDir, d.Kept)
}

// finishMove carries out stepMoving.
func (d *divergence) finishMove(dir string) error {
	if err := logstore.SetAside(dir, d.keptPath(dir)); err != nil {
		return err
	}
	for _, id := range d.DropSnapshots {
		if err := logstore.DeleteSnapshot(d.keptPath(dir), id); err != nil {
			return err
		}
	}
	d.Step, d.DropSnapshots = stepJoining, nil
	return d.write(dir)
}

// deleteDivergedData deletes the diverged data of earlier rebuilds, and returns the deleted paths.
// The data of the last keep rebuilds stays. It ignores directories that a rebuild has not created.
func deleteDivergedData(dir string, keep int) (deleted []string, err error) {
	entries, err := os.ReadDir(filepath.Join(dir, DivergedDir))
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return nil, nil
		}
		return nil, err
	}
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool {
		_, err := time.Parse(divergedDirLayout, e.Name())
		return err != nil
	})
	for _, e := range entries[:max(0, len(entries)-keep)] { // sorted by name, which is the time
		path := filepath.Join(dir, DivergedDir, e.Name())
		if err := os.RemoveAll(path); err != nil {
			return deleted, err
		}
		deleted = append(deleted, path)
	}
	return deleted, nil
}

// divergedDirLayout is the time format of the names in DivergedDir, in UTC.
const divergedDirLayout = "20060102T150405.000Z"
