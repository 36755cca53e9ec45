package remote

import (
	"bufio"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"os"

	"pingd/kv/engine/mvcc"
)

// spool is a sequence of keys in a temporary file that only this process can reach.
type spool struct {
	file    *os.File
	buffer  *bufio.Writer
	encoder *gob.Encoder
}

func newSpool() (*spool, error) {
	file, err := os.CreateTemp("", "pingd-restore-*")
	if err != nil {
		return nil, spoolError(err)
	}
	if err := os.Remove(file.Name()); err != nil {
		return nil, errors.Join(spoolError(err), file.Close())
	}
	buffer := bufio.NewWriterSize(file, 256<<10)
	return &spool{file: file, buffer: buffer, encoder: gob.NewEncoder(buffer)}, nil
}

func (s *spool) add(kv *mvcc.KeyValue) error { return spoolError(s.encoder.Encode(kv)) }

// all iterates over the keys that have been added. An error ends the iteration.
func (s *spool) all() iter.Seq2[*mvcc.KeyValue, error] {
	return func(yield func(*mvcc.KeyValue, error) bool) {
		if err := s.buffer.Flush(); err != nil {
			yield(nil, spoolError(err))
			return
		}
		decoder := gob.NewDecoder(bufio.NewReaderSize(io.NewSectionReader(s.file, 0, math.MaxInt64), 256<<10))
		for {
			kv := new(mvcc.KeyValue)
			err := decoder.Decode(kv)
			if errors.Is(err, io.EOF) || !yield(kv, spoolError(err)) || err != nil {
				return
			}
		}
	}
}

func (s *spool) close() { _ = s.file.Close() } // the content is not needed any more

func spoolError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("temporary file: %w\nhint: set TMPDIR to a directory with room for the keys and values", err)
}
