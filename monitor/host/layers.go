package host

import (
	"os"
	"path/filepath"
)

// layer is the position of a disk or a network interface in a stack of devices. Traffic through a
// stacked device, such as a logical volume or a bond, also passes through the devices below it, so
// totals must not count both.
type layer uint8

const (
	layerUnknown   layer = iota // /sys is not available
	layerPhysical               // a real device
	layerStacked                // built on other devices, or purely virtual
	layerPartition              // a partition of a disk
)

// layerCache looks up the layers of devices in /sys and caches them. Call reset before the first
// lookup.
type layerCache struct {
	dir   string // contains a directory for each device
	find  func(device string) layer
	known map[string]layer
}

// reset empties the cache.
func (l *layerCache) reset() { l.known = map[string]layer{} }

func (l *layerCache) lookup(name string) layer {
	found, ok := l.known[name]
	if !ok {
		found = layerUnknown
		if path := filepath.Join(l.dir, filepath.Base(name)); exists(path) {
			found = l.find(path)
		}
		l.known[name] = found
	}
	return found
}

// diskLayer examines <sys>/class/block/NAME. The directory slaves lists the underlying devices.
func diskLayer(path string) layer {
	if exists(filepath.Join(path, "partition")) {
		return layerPartition
	}
	if below, err := os.ReadDir(filepath.Join(path, "slaves")); err == nil && len(below) > 0 {
		return layerStacked
	}
	return layerPhysical
}

// netLayer examines <sys>/class/net/NAME. Only a physical interface has a device entry.
func netLayer(path string) layer {
	if exists(filepath.Join(path, "device")) {
		return layerPhysical
	}
	return layerStacked
}
