package config

import "strings"

// closestMatch returns the candidate that is most similar to name, or "" if none is close. A
// candidate is close if at most a third of the letters differ, if one of the two is a prefix of the
// other, or if name is the candidate's last part after a dash.
func closestMatch(name string, candidates []string) string {
	best, bestDistance := "", len(name)/3+1
	for _, c := range candidates {
		if d := editDistance(name, c); d < bestDistance {
			best, bestDistance = c, d
		}
	}
	if best != "" || len(name) < 3 {
		return best
	}
	for _, c := range candidates {
		if strings.HasPrefix(c, name) || strings.HasSuffix(c, "-"+name) || (len(c) > 3 && strings.HasPrefix(name, c)) {
			return c
		}
	}
	return ""
}

// editDistance returns the number of insertions, deletions, replacements and swaps of adjacent
// letters that turn a into b (the optimal string alignment distance).
func editDistance(a, b string) int {
	// Only three rows of the usual table are kept. next[j] is the distance between a[:i] and b[:j];
	// row and before are the rows for i-1 and i-2.
	before, row, next := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := 1; i <= len(a); i++ {
		next[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			next[j] = min(row[j]+1, next[j-1]+1, row[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				next[j] = min(next[j], before[j-2]+1)
			}
		}
		before, row, next = row, next, before
	}
	return row[len(b)]
}
