package proxy

import "testing"

// divideFiles shares the file descriptors among requests (two each), idle backend connections
// (spares) and health checks. Requests get at most four fifths, and the rest is divided two to one.
// It reduces maxConn to fit, but not below a floor of 16.
func TestDivideFiles(t *testing.T) {
	for _, c := range []struct {
		files, maxConn int
		want           fileBudget
	}{
		{files: 1 << 30, maxConn: 10_000, want: fileBudget{requests: 10_000, spares: 715_814_548, checks: 357_907_274}},
		{files: 30_000, maxConn: 10_000, want: fileBudget{requests: 10_000, spares: 6666, checks: 3333}},
		{files: 10_000, maxConn: 10_000, want: fileBudget{requests: 4000, spares: 1332, checks: 666}},
		{files: 1000, maxConn: 100, want: fileBudget{requests: 100, spares: 532, checks: 266}},
		{files: 1000, maxConn: 10_000, want: fileBudget{requests: 400, spares: 132, checks: 66}},
		{files: 10, maxConn: 10_000, want: fileBudget{requests: 16, spares: 2, checks: 1}},
		{files: 10, maxConn: 4, want: fileBudget{requests: 4, spares: 2, checks: 1}},
	} {
		got := divideFiles(c.files, c.maxConn)
		if got != c.want {
			t.Errorf("%d files, maxconn %d: %+v, want %+v", c.files, c.maxConn, got, c.want)
		}
		// With very few descriptors, the floor may exceed them.
		if all := 2*got.requests + got.spares + got.checks; c.files > 100 && all > c.files {
			t.Errorf("%d files, maxconn %d: the budget needs %d files", c.files, c.maxConn, all)
		}
	}
}
