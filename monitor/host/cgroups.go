package host

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"

	"pingd/monitor/host/scan"
)

const (
	maxCgroupDepth = 7 // how deep the search for containers goes
	maxContainers  = 1000
	// The tree is scanned after rescanEvery reads even if no change was reported, because inotify
	// may have refused a watch.
	rescanEvery = 30
	// rescanEveryUnwatched replaces rescanEvery if inotify is not available.
	rescanEveryUnwatched = 3
	// maxNetTries is how many reads try to open a container's network counters.
	maxNetTries = 10
)

// CgroupMode is the layout of a machine's cgroups.
type CgroupMode string

// The layouts.
const (
	CgroupNone   CgroupMode = ""
	CgroupV2     CgroupMode = "v2"
	CgroupV1     CgroupMode = "v1"
	CgroupHybrid CgroupMode = "hybrid" // controllers in version 1, other files in version 2
)

// cgroupReader finds containers by their cgroups and keeps the files of those cgroups open. It is
// not safe for concurrent use.
type cgroupReader struct {
	proc, root string // <HostProc> and <HostSys>/fs/cgroup
	mode       CgroupMode
	open       []*cgroup // sorted by ID
	watch      treeWatch // reports new and removed cgroups
	reads      int       // calls of read since the last scan
}

// cgroup is the cgroup of one container.
type cgroup struct {
	Container        // ID, Path and Engine only
	dir       string // relative to the root of a hierarchy
	sources   []cgroupSource
	net       scan.File // net/dev of the container's first process
	hasNet    bool      // net is open
	netTries  int       // attempts to open net
}

// cgroupSource is an open file of a cgroup, with its parser.
type cgroupSource struct {
	file  scan.File
	parse func([]byte, *Container)
}

// newCgroupReader returns a reader for the trees mounted at proc and sys.
func newCgroupReader(proc, sys string) *cgroupReader {
	root := filepath.Join(sys, "fs", "cgroup")
	return &cgroupReader{proc: proc, root: root, mode: cgroupModeOf(root)}
}

func cgroupModeOf(root string) CgroupMode {
	switch {
	case exists(filepath.Join(root, "cgroup.controllers")):
		return CgroupV2
	case !exists(filepath.Join(root, "memory")) && !exists(filepath.Join(root, "cpuacct")) &&
		!exists(filepath.Join(root, "cpu,cpuacct")):
		return CgroupNone
	case exists(filepath.Join(root, "unified", "cgroup.controllers")):
		return CgroupHybrid
	}
	return CgroupV1
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// layout returns the layout of the machine's cgroups.
func (g *cgroupReader) layout() CgroupMode { return g.mode }

// warnings describes what cannot be read.
func (g *cgroupReader) warnings() []string {
	if g.mode == CgroupNone {
		return []string{g.root + " has no cgroup tree: no containers"}
	}
	return nil
}

// hierarchy returns the tree that contains the groups of all containers.
func (g *cgroupReader) hierarchy() string {
	if g.mode == CgroupV2 {
		return g.root
	}
	for _, c := range [...]string{"memory", "cpuacct", "cpu,cpuacct", "pids"} {
		if dir := filepath.Join(g.root, c); exists(dir) {
			return dir
		}
	}
	return g.root
}

// rescan walks the tree, opens the files of new containers and closes the files of removed
// containers.
func (g *cgroupReader) rescan() {
	var found []*cgroup
	root := g.hierarchy()
	g.walk(root, "" /* rel */, "" /* parent */, 0 /* depth */, &found)
	slices.SortFunc(found, func(a, b *cgroup) int { return cmp.Compare(a.ID, b.ID) })
	known := make(map[string]*cgroup, len(g.open))
	for _, c := range g.open {
		known[c.dir] = c
	}
	for i, c := range found {
		if old := known[c.dir]; old != nil {
			found[i] = old
			delete(known, c.dir)
			continue
		}
		g.openFiles(c)
	}
	for _, removed := range known {
		removed.close()
	}
	g.open = found
}

// walk appends the containers below root/rel to found. The argument parent is the last element of
// rel.
func (g *cgroupReader) walk(root, rel, parent string, depth int, found *[]*cgroup) {
	if depth > maxCgroupDepth || len(*found) >= maxContainers {
		return
	}
	dir := filepath.Join(root, rel)
	g.watch.add(dir) // before it is read, so that no change is missed
	entries, err := os.ReadDir(dir)
	if err != nil {
		return // removed while walking
	}
	for _, e := range entries {
		if !e.IsDir() {
			continue
		}
		path := filepath.Join(rel, e.Name())
		if id, engine, ok := parseCgroupName(parent, e.Name()); ok {
			*found = append(*found, &cgroup{Container: Container{ID: id, Path: "/" + path, Engine: engine}, dir: path})
			continue // nested groups belong to the container
		}
		g.walk(root, path, e.Name(), depth+1, found)
	}
}

func (g *cgroupReader) openFiles(c *cgroup) {
	add := func(path string, parse func([]byte, *Container)) bool {
		f, err := scan.Open(path)
		if err == nil {
			c.sources = append(c.sources, cgroupSource{f, parse})
		}
		return err == nil
	}
	switch g.mode {
	case CgroupV2:
		for _, f := range cgroupFilesV2 {
			add(filepath.Join(g.root, c.dir, f.name), f.parse)
		}
	default:
		for _, f := range cgroupFilesV1 {
			if !add(filepath.Join(g.root, f.controller, c.dir, f.name), f.parse) && f.controller != "memory" {
				// Without the usual symlinks, cpu and cpuacct share one directory named after both.
				add(filepath.Join(g.root, "cpu,cpuacct", c.dir, f.name), f.parse)
			}
		}
		for _, f := range cgroupFilesHybrid {
			add(filepath.Join(g.root, "unified", c.dir, f.name), f.parse)
		}
	}
}

// firstProcess returns the PID of the first process in a cgroup, or "" if there is none. If deep is
// set, it also looks in the child groups into which crun or a container's own systemd moves all
// processes.
func firstProcess(group string, deep bool) string {
	first := func(path string) (pid string, err error) {
		b, err := os.ReadFile(path)
		if line, _ := scan.Line(b); scan.IsNumber(line) {
			pid = string(line)
		}
		return pid, err
	}
	pid, err := first(filepath.Join(group, "cgroup.procs"))
	if pid != "" || err != nil || !deep {
		return pid
	}
	for _, below := range [...]string{"container", "init.scope"} {
		if pid, _ = first(filepath.Join(group, below, "cgroup.procs")); pid != "" { // most groups have neither
			return pid
		}
	}
	return ""
}

// openNet opens the network counters of the container's first process. The open file keeps the
// network namespace alive, so rescan closes it soon after the container exits.
func (g *cgroupReader) openNet(c *cgroup) {
	// Search the child groups only once, after half of the attempts.
	pid := firstProcess(filepath.Join(g.hierarchy(), c.dir), c.netTries == maxNetTries/2)
	if pid == "" {
		return
	}
	dir := filepath.Join(g.proc, pid)
	if own, host := netNamespace(dir), netNamespace(filepath.Join(g.proc, "1")); own != "" && own == host {
		return // --net=host: the counters are the machine's
	}
	f, err := scan.Open(filepath.Join(dir, "net", "dev"))
	c.net, c.hasNet = f, err == nil
}

// read stores an entry for each running container in dst, using buf to read files. It returns both
// slices, because they may have grown. It does not allocate unless a container starts or exits.
func (g *cgroupReader) read(buf []byte, dst []Container) ([]byte, []Container) {
	g.rescanIfNeeded(buf)
	dst = dst[:0]
	for _, c := range g.open {
		dst = scan.Grow(dst)
		out := &dst[len(dst)-1]
		*out = Container{ID: c.ID, Path: c.Path, Engine: c.Engine}
		alive := false
		for _, s := range c.sources {
			var data []byte
			var err error
			if buf, data, err = s.file.ReadAll(buf); err == nil {
				s.parse(data, out)
				alive = true
			}
		}
		if !alive { // the group was removed; the next scan closes its files
			dst = dst[:len(dst)-1]
			continue
		}
		if !c.hasNet && c.netTries < maxNetTries {
			c.netTries++ // the first process starts after its group is created
			g.openNet(c)
		}
		if c.hasNet {
			var data []byte
			var err error
			if buf, data, err = c.net.ReadAll(buf); err == nil {
				parseContainerNet(data, out)
			}
		}
	}
	return buf, dst
}

// rescanIfNeeded scans the tree if it has changed, and periodically in any case.
func (g *cgroupReader) rescanIfNeeded(buf []byte) {
	if g.mode == CgroupNone {
		return
	}
	limit := rescanEvery
	if g.watch.open() != nil {
		limit = rescanEveryUnwatched
	}
	if changed := g.watch.changed(buf); changed || g.reads%limit == 0 {
		g.rescan()
		g.reads = 0
	}
	g.reads++
}

// close closes all files. read opens them again.
func (g *cgroupReader) close() {
	for _, c := range g.open {
		c.close()
	}
	g.open, g.reads = nil, 0
	g.watch.close()
}

func (c *cgroup) close() {
	for _, s := range c.sources {
		s.file.Close()
	}
	c.sources = nil
	if c.hasNet {
		c.net.Close()
		c.hasNet = false
	}
}
