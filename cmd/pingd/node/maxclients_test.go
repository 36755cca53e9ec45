package node

import (
	"slices"
	"testing"

	"pingd/cmd/pingd/config"
)

func TestDivideFiles(t *testing.T) {
	store := []string{config.Store}
	all := []string{config.Store, config.Counter, config.Proxy}
	for _, c := range []struct {
		limit uint64
		roles []string
		want  files
	}{
		{1 << 63, store, files{redis: 10_000, sentinel: 10_000}},
		{20_640, store, files{redis: 10_000, sentinel: 10_000}},
		{4096, store, files{redis: 2592, sentinel: 864}},
		{1024, store, files{redis: 288, sentinel: 96}},
		{256, store, files{redis: 24, sentinel: 8}},
		{0, store, files{redis: 3, sentinel: 1}},
		{enoughFiles, all, files{redis: 10_000, sentinel: 10_000, counter: 10_000, proxy: 34_896}},
		{20_640, all, files{redis: 10_000, sentinel: 3333, counter: 1666, proxy: 5000}},
		{4096, all, files{redis: 1728, sentinel: 576, counter: 288, proxy: 864}},
		{1024, all, files{redis: 192, sentinel: 64, counter: 32, proxy: 96}},
		{4096, []string{config.Sentinel}, files{sentinel: 3808}},
		{4096, []string{config.Proxy}, files{proxy: 3808}},
	} {
		got := divideFiles(c.limit, func(role string) bool { return slices.Contains(c.roles, role) })
		if got != c.want {
			t.Errorf("%d files for %v: %+v, want %+v", c.limit, c.roles, got, c.want)
		}
	}
}
