package proxy

import "testing"

func TestDivideFiles(t *testing.T) {
	for _, c := range []struct {
		files, maxConn int
		want           fileBudget
	}{
		{1 << 30, 10_000, fileBudget{10_000, 715_814_548, 357_907_274}},
		{30_000, 10_000, fileBudget{10_000, 6666, 3333}},
		{10_000, 10_000, fileBudget{4000, 1332, 666}},
		{1000, 100, fileBudget{100, 532, 266}},
		{1000, 10_000, fileBudget{400, 132, 66}},
		{10, 10_000, fileBudget{16, 2, 1}},
		{10, 4, fileBudget{4, 2, 1}},
	} {
		got := divideFiles(c.files, c.maxConn)
		if got != c.want {
			t.Errorf("%d files, maxconn %d: %+v, want %+v", c.files, c.maxConn, got, c.want)
		}
		if all := 2*got.requests + got.spares + got.checks; c.files > 100 && all > c.files {
			t.Errorf("%d files, maxconn %d: the budget needs %d files", c.files, c.maxConn, all)
		}
	}
}
