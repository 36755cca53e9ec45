package history

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// maxEvents is the number of events that are loaded at a start.
const maxEvents = 2000

// restore replays the write-ahead log. It loads the values of the last hour into the ring, along
// with the events and the saved state, and notes the hours that may not be archived yet.
func (h *History) restore(now int64) error {
	hours, err := h.wal.hours()
	if err != nil {
		return err
	}
	for _, hour := range hours {
		if hour > now {
			continue // written before the clock was set back
		}
		err := h.wal.read(hour, func(kind byte, payload []byte) error {
			switch kind {
			case kindBlock: // the values of all series for up to a minute
				if b, err := decodeBlock(payload); err == nil {
					fillRing(h.Ring, b)
				}
			case kindEvent: // the ID as a uvarint, then the text
				if id, used := binary.Uvarint(payload); used > 0 {
					h.unarchivedEvents = append(h.unarchivedEvents, event{id: id, text: slices.Clone(payload[used:])})
				}
			case kindState: // a tag of one byte, then the value
				if len(payload) > 0 {
					h.queue.state[payload[0]] = slices.Clone(payload[1:])
				}
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("restore the history: %w", err)
		}
		if hour+secondsPerHour <= now {
			// Archiving an hour twice is harmless, and the hour before a stop may not have been
			// archived completely.
			h.unarchivedHours = append(h.unarchivedHours, hour)
		}
	}
	h.nextMinute = now - now%secondsPerMinute
	return nil
}

func fillRing(r *Ring, b *block) {
	for i, name := range b.names {
		r.Fill(name, b.start, b.values[i])
	}
}

// readHour reads an hour of the log into a separate ring.
func (h *History) readHour(hour int64) *Ring {
	r := NewRing(secondsPerHour + 2*secondsPerMinute)
	r.Begin(hour + secondsPerHour - 1).Close() // set the newest second, because Fill ignores later ones
	err := h.wal.read(hour, func(kind byte, payload []byte) error {
		if kind == kindBlock {
			if b, err := decodeBlock(payload); err == nil {
				fillRing(r, b)
			}
		}
		return nil
	})
	if err != nil {
		h.reportFailure(err)
	}
	return r
}

// Events returns the texts of the newest stored events, oldest first.
func (h *History) Events() [][]byte {
	if h.archive == nil {
		return nil
	}
	archived, err := h.archive.newestEvents(maxEvents)
	if err != nil {
		h.reportFailure(err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	texts := map[uint64][]byte{}
	var ids []uint64
	for _, e := range append(archived, h.unarchivedEvents...) {
		if texts[e.id] == nil {
			ids = append(ids, e.id)
		}
		texts[e.id] = e.text
	}
	slices.Sort(ids)
	var out [][]byte
	for _, id := range ids[max(0, len(ids)-maxEvents):] {
		out = append(out, texts[id])
	}
	return out
}
