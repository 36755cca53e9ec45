package node

import (
	"slices"
	"testing"

	"pingd/cmd/pingd/config"
)

// The limit on open files, less a reserve of 640 (288 without a store), is divided among the Redis,
// Sentinel, etcd, counter and proxy ports in the ratio 6:2:3:1:3. Only the proxy gets more than 10,000.
// Under a very low limit the ports share an eighth of the files, and at least four.
func TestDivideFiles(t *testing.T) {
	store := []string{config.Store}
	all := []string{config.Store, config.Counter, config.Proxy}
	for _, c := range []struct {
		limit uint64
		roles []string
		want  fileBudget
	}{
		{1 << 63, store, fileBudget{redis: 10_000, sentinel: 10_000}},
		{20_640, store, fileBudget{redis: 10_000, sentinel: 10_000}},
		{4096, store, fileBudget{redis: 2592, sentinel: 864}},
		{1024, store, fileBudget{redis: 288, sentinel: 96}},
		{256, store, fileBudget{redis: 24, sentinel: 8}},
		{0, store, fileBudget{redis: 3, sentinel: 1}},
		{enoughFiles, all, fileBudget{redis: 10_000, sentinel: 10_000, counter: 10_000, proxy: 34_896}},
		{20_640, all, fileBudget{redis: 10_000, sentinel: 3333, counter: 1666, proxy: 5000}},
		{4096, all, fileBudget{redis: 1728, sentinel: 576, counter: 288, proxy: 864}},
		{1024, all, fileBudget{redis: 192, sentinel: 64, counter: 32, proxy: 96}},
		{30_640, []string{config.Store, "etcd"}, fileBudget{redis: 10_000, sentinel: 10_000, etcd: 10_000}},
		{4096, append(all, "etcd"), fileBudget{redis: 1382, sentinel: 460, etcd: 691, counter: 230, proxy: 691}},
		{4096, []string{config.Sentinel}, fileBudget{sentinel: 3808}},
		{4096, []string{config.Proxy}, fileBudget{proxy: 3808}},
	} {
		got := divideFiles(c.limit, func(role string) bool { return slices.Contains(c.roles, role) }, slices.Contains(c.roles, "etcd"))
		if got != c.want {
			t.Errorf("%d files for %v: %+v, want %+v", c.limit, c.roles, got, c.want)
		}
	}
}
