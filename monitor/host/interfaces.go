package host

import (
	"os"
	"path/filepath"
	"strconv"
)

// Interface holds the properties of a network interface. Its counters are in Net.
type Interface struct {
	Name  string `json:"name"`
	Up    bool   `json:"up"`
	Speed int64  `json:"speed"` // bytes per second; 0 if unknown, as for virtual interfaces
	MTU   int64  `json:"mtu"`
}

const maxInterfaces = 1000

// Interfaces returns the network interfaces in <sys>/class/net.
func (r Roots) Interfaces() []Interface {
	dir := filepath.Join(r.Sys, "class", "net")
	entries, err := os.ReadDir(dir) // sorted by name
	if err != nil {
		return nil
	}
	var all []Interface
	for _, e := range entries[:min(len(entries), maxInterfaces)] {
		at := func(file string) string { return filepath.Join(dir, e.Name(), file) }
		state := readTrimmed(at("operstate"))
		if state == "" {
			continue // not an interface, but a file of the bonding driver
		}
		i := Interface{Name: e.Name(), Up: state == "up"}
		if n, err := strconv.ParseInt(readTrimmed(at("speed")), 10, 64); err == nil && n > 0 {
			i.Speed = n * 1_000_000 / 8 // Mbit/s
		}
		i.MTU, _ = strconv.ParseInt(readTrimmed(at("mtu")), 10, 64)
		all = append(all, i)
	}
	return all
}
