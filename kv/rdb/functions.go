package rdb

import (
	"errors"
	"fmt"
)

// ErrNoFunction means that a dump contains something other than function libraries.
var ErrNoFunction = errors.New("the dump has no functions")

// AppendFunctionDump appends the source code of function libraries in the format of the Redis
// commands FUNCTION DUMP and FUNCTION RESTORE. A dump without libraries has only the footer.
func AppendFunctionDump(dst []byte, sources []string) []byte {
	start := len(dst)
	for _, source := range sources {
		dst = appendString(append(dst, opFunction), []byte(source))
	}
	return appendFooter(dst, start)
}

// ReadFunctionDump returns the source code of each library in the output of FUNCTION DUMP.
//
// It returns ErrChecksum, ErrVersion, ErrFormat or ErrNoFunction.
func ReadFunctionDump(dump []byte) (sources [][]byte, err error) {
	p, err := openDump(dump, nil)
	if err != nil {
		return nil, err
	}
	for p.pos < p.end {
		op, err := p.readByte()
		if err != nil {
			return nil, err
		}
		if op != opFunction && op != opFunctionOld {
			return nil, ErrNoFunction
		}
		source, err := p.readFunctionLibrary(op)
		if err != nil {
			return nil, err
		}
		sources = append(sources, source)
	}
	return sources, nil
}

// Function writes the source code of a function library. It may be called between two keys.
func (w *Writer) Function(source string) {
	w.buf = appendString(append(w.buf, opFunction), []byte(source))
	w.flush(flushThreshold)
}

// readFunctionLibrary returns the source code of a library. The release candidates of Redis 7.0
// stored the name and the engine separately (opFunctionOld); they are turned into the "#!" line
// that the source has today.
func (p *parser) readFunctionLibrary(op byte) (source []byte, err error) {
	if op == opFunction {
		return p.readString(nil)
	}
	name, err := p.readString(nil)
	if err != nil {
		return nil, err
	}
	engine, err := p.readString(nil)
	if err != nil {
		return nil, err
	}
	hasDescription, err := p.readLength()
	if err == nil && hasDescription != 0 {
		err = p.skipString()
	}
	if err != nil {
		return nil, err
	}
	// readString appends the source to the "#!" line.
	return p.readString(fmt.Appendf(nil, "#!%s name=%s\n", engine, name))
}
