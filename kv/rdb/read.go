package rdb

import (
	"fmt"
	"io"
)

// Key describes a key. The parts of its value follow it.
type Key struct {
	DB       uint64 // number of the database
	Name     []byte // valid during Visitor.Key
	ExpireAt int64  // unix milliseconds; 0 = never
	Kind     Kind
	// Len is the number of elements (or hash fields) that the file claims, or 0 for packed values.
	// Do not use it to allocate memory: a damaged file may claim any number.
	Len uint64
}

// Visitor receives the contents of a file. For each key, Read calls Key, then Part for each part of
// the value, then End. If a method returns an error, Read stops and returns that error unwrapped.
type Visitor interface {
	Key(Key) error
	// Part receives a string value, a list or set element (b is nil for these), the name and value
	// of a hash field, or the member and score of a sorted set. stream.go and hashttl.go describe
	// the parts of their types. Part is not called for module values. Both slices are valid only
	// during the call.
	Part(a, b []byte) error
	End() error
}

// Info describes a file.
type Info struct {
	Version int
	Valkey  bool // written by Valkey 9 or later; earlier releases write the format of Redis
	// Aux contains the auxiliary fields, such as redis-ver, up to 64 of them.
	Aux map[string]string
	// Functions contains the source code of each function library.
	Functions [][]byte
	// Metadata is the number of keys with additional module data, which is skipped.
	Metadata int
	// Summed is set if the file has a checksum and it matches. Redis writes none if
	// rdbchecksum is off.
	Summed bool
	// AppendOnly is set if the file is the base of an append-only file. The commands that were
	// logged after it are not included.
	AppendOnly bool
	Bytes      int64
}

const (
	maxAux = 64
	// maxAuxValue is the largest auxiliary field that is kept, name included.
	maxAuxValue = 4 << 10
)

// Read parses the RDB file in r and calls v for its contents. It ignores data after the end
// of the file, but may have read some of it from r.
//
// It returns ErrFormat, ErrVersion, ErrChecksum, or an error of r or v. The checksum is at the end,
// so v has already received the complete file when Read returns ErrChecksum. A caller that must not
// act on damaged data should read the file twice.
func Read(r io.Reader, v Visitor) (Info, error) {
	p := parser{source: newSource(r), visitor: v, info: Info{Aux: map[string]string{}}}
	err := p.run()
	p.info.Bytes = p.offset()
	// Redis 5 and 6 append the commands to the same file. Redis 7 writes them to another file.
	if err == nil {
		p.info.AppendOnly = p.info.Aux["aof-base"] == "1" || (p.info.Aux["aof-preamble"] == "1" && p.hasMore())
	}
	return p.info, err
}

// parser is the state of one call of Read or ReadDump.
type parser struct {
	*source
	dialect
	visitor Visitor
	info    Info

	db         uint64
	nextExpiry int64  // expiry time of the next key
	a, b       []byte // buffers for the current part
}

func (p *parser) run() error {
	if err := p.readHeader(); err != nil {
		return err
	}
	for {
		op, err := p.readByte()
		if err != nil {
			return err
		}
		if op == opEOF {
			return p.verifyChecksum()
		}
		if err := p.readOpcode(op); err != nil {
			return err
		}
	}
}

func (p *parser) readHeader() error {
	b, err := p.readFixed(len(magic) + 4)
	if err != nil {
		return err
	}
	var ok bool
	if p.dialect, ok = parseHeader(b); !ok {
		return p.formatError("does not begin with %s or %s and a version", magic, magicValkey)
	}
	p.info.Version, p.info.Valkey = p.version, p.valkey
	return p.checkSupported()
}

// verifyChecksum verifies the checksum at the end.
func (p *parser) verifyChecksum() error {
	if p.info.Version < firstVersionWithChecksum {
		return nil
	}
	got := p.checksum()
	want, err := p.readUint64()
	if err != nil {
		return err
	}
	if want == 0 {
		return nil // written with rdbchecksum no
	}
	p.info.Summed = true
	if got != want {
		return fmt.Errorf("%w: computed %016x, stored %016x", ErrChecksum, got, want)
	}
	return nil
}

// readOpcode reads the data that follows an opcode. A byte that is not an opcode is the type of the
// next key.
func (p *parser) readOpcode(op byte) (err error) {
	switch op {
	case opSelect:
		p.db, err = p.readLength()
		return err
	case opExpireMS:
		ms, err := p.readUint64()
		p.nextExpiry = max(int64(ms), 1) // 0 means never; a time before 1970 has passed too
		return err
	case opExpire:
		b, err := p.readFixed(4)
		if err == nil {
			p.nextExpiry = max(littleEndianInt(b)*1000, 1)
		}
		return err
	case opResize: // the sizes of the database's two hash tables
		return p.skipLengths(2)
	case opAux:
		return p.readAuxField()
	case opFreq: // the next key's access frequency
		return p.skip(1)
	case opIdle: // the next key's idle time
		return p.skipLengths(1)
	case opMeta:
		if !p.valkey && p.version >= firstVersionWithKeyMetadata {
			return p.skipKeyMetadata()
		}
	case opSlotInfo: // a cluster slot and the sizes of its two hash tables
		return p.skipLengths(3)
	case opFunction, opFunctionOld:
		source, err := p.readFunctionLibrary(op)
		p.info.Functions = append(p.info.Functions, source)
		return err
	case opModuleAux:
		// The module's ID, an opcode and a number that say when the data was saved, then the data.
		if err := p.skipLengths(3); err != nil {
			return err
		}
		return p.skipModuleData()
	}
	return p.readKey(op)
}

func (p *parser) readAuxField() (err error) {
	if p.a, err = p.readString(p.a[:0]); err != nil {
		return err
	}
	if p.b, err = p.readString(p.b[:0]); err != nil {
		return err
	}
	if len(p.info.Aux) < maxAux && len(p.a)+len(p.b) <= maxAuxValue {
		p.info.Aux[string(p.a)] = string(p.b)
	}
	return nil
}

// readKey reads a key and its value.
func (p *parser) readKey(kind byte) (err error) {
	if _, err := p.layoutOf(kind); err != nil {
		return err
	}
	if p.a, err = p.readString(p.a[:0]); err != nil {
		return err
	}
	return p.readValue(kind, p.a)
}

// readValue reads the value of the key with this name.
func (p *parser) readValue(kind byte, name []byte) (err error) {
	valueLayout, err := p.layoutOf(kind)
	if err != nil {
		return err
	}
	k := Key{DB: p.db, Name: name, ExpireAt: p.nextExpiry, Kind: valueLayout.kind}
	p.nextExpiry = 0
	if valueLayout.counted {
		if k.Len, err = p.readLength(); err != nil {
			return err
		}
	}
	if err := p.visitor.Key(k); err != nil {
		return err
	}
	if err := valueLayout.read(p, k.Len); err != nil {
		return err
	}
	// The buffers of one huge value must not stay allocated for the rest of the file.
	if cap(p.a) > maxReusedBuffer {
		p.a = nil
	}
	if cap(p.b) > maxReusedBuffer {
		p.b = nil
	}
	return p.visitor.End()
}

// maxReusedBuffer is the capacity of the largest buffer that is reused for the next value.
const maxReusedBuffer = 1 << 20
