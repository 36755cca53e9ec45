package history

import (
	"fmt"
	"strconv"
	"strings"
)

// resolution describes one of the resolutions at which the archive stores points. A point is the
// minimum, average and maximum of a period, and a chunk is a run of points of one series that is
// compressed as a unit.
type resolution struct {
	name      string
	step      int64 // seconds covered by a point
	chunkSpan int64 // seconds covered by a chunk
	fileSpan  int64 // seconds covered by a file
}

// The resolutions of the archive, from fine to coarse.
var (
	tenSeconds = resolution{name: "10s", step: 10, chunkSpan: 3600, fileSpan: 86400}
	minutes    = resolution{name: "1m", step: 60, chunkSpan: 86400, fileSpan: 7 * 86400}
)

var resolutions = [...]resolution{tenSeconds, minutes}

// pointsPerChunk returns the number of points in a chunk.
func (res resolution) pointsPerChunk() int { return int(res.chunkSpan / res.step) }

// floor rounds unix second t down to a multiple of size.
func floor(t, size int64) int64 {
	remainder := t % size
	if remainder < 0 {
		remainder += size
	}
	return t - remainder
}

// fileName returns the name of the file for second t.
func (res resolution) fileName(t int64) string {
	return fmt.Sprintf("%s-%d.db", res.name, floor(t, res.fileSpan)/res.fileSpan)
}

// parseFileName returns the resolution and the start time of an archive file.
func parseFileName(name string) (res resolution, start int64, ok bool) {
	for _, res := range resolutions {
		rest, hasPrefix := strings.CutPrefix(name, res.name+"-")
		number, isDB := strings.CutSuffix(rest, ".db")
		if !hasPrefix || !isDB {
			continue
		}
		// The bounds keep the multiplication from overflowing.
		if n, err := strconv.ParseInt(number, 10, 64); err == nil && n > -1<<40 && n < 1<<40 {
			return res, n * res.fileSpan, true
		}
	}
	return resolution{}, 0, false
}
