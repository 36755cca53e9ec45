package value

// Match is a run of Len equal bytes that starts at offset A in the first string and at offset B in
// the second.
type Match struct{ A, B, Len int }

// LCS returns the longest common subsequence of a and b, and its runs from last to first. Among
// subsequences of equal length it picks the same one as Redis. It allocates 4*len(a)*len(b) bytes.
func LCS(a, b []byte) (common []byte, runs []Match) {
	// This is the textbook dynamic program. cells[i*w+j] is the length of the longest common
	// subsequence of a[:i] and b[:j].
	w := len(b) + 1
	cells := make([]uint32, (len(a)+1)*w)
	for i := 1; i <= len(a); i++ {
		for j := 1; j <= len(b); j++ {
			if a[i-1] == b[j-1] {
				cells[i*w+j] = cells[(i-1)*w+j-1] + 1
			} else {
				cells[i*w+j] = max(cells[(i-1)*w+j], cells[i*w+j-1])
			}
		}
	}
	// Walk back from the last cell, and fill in common from its end. k bytes are still missing.
	common = make([]byte, cells[len(cells)-1])
	for i, j, k := len(a), len(b), len(common); k > 0; {
		switch {
		case a[i-1] == b[j-1]:
			// Begin a new run, unless this byte directly precedes the latest run in both strings.
			if n := len(runs); n == 0 || runs[n-1].A != i || runs[n-1].B != j {
				runs = append(runs, Match{A: i, B: j})
			}
			i--
			j--
			k--
			common[k] = a[i]
			run := &runs[len(runs)-1]
			run.A, run.B = i, j
			run.Len++
		case cells[(i-1)*w+j] > cells[i*w+j-1]:
			i--
		default:
			j--
		}
	}
	return common, runs
}
