package history

import (
	"fmt"
	"os"
)

// keepTenSeconds is how many seconds the ten-second points are kept.
const keepTenSeconds = 86400

// prune deletes the files that have expired at unix second now. Ten-second points expire after a
// day, and one-minute points after keep seconds. While the files exceed limit bytes in total, prune
// also deletes the oldest other files, but never a file that is still being written. It returns the
// remaining size and the number of deleted files.
func (a *archive) prune(now, keep, limit int64) (size int64, deleted int, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	files, err := a.files()
	if err != nil {
		return 0, 0, err
	}
	for _, f := range files {
		size += f.size
	}
	for _, f := range files {
		keepFor := int64(keepTenSeconds)
		if f.resolution == minutes {
			keepFor = keep
		}
		end := f.start + f.resolution.fileSpan
		inUse := end > now
		expired := end <= now-keepFor
		if inUse || (!expired && size <= limit) {
			continue
		}
		if err := os.Remove(f.path); err != nil {
			return size, deleted, fmt.Errorf("delete old history: %w", err)
		}
		size -= f.size
		deleted++
	}
	return size, deleted, nil
}
