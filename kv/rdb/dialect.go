package rdb

import (
	"fmt"
	"strconv"
)

// Supported versions of the format. Redis and Valkey diverged after version 11. Each now numbers
// its own versions and types, so one type number can have two meanings (see src/rdb.h of Valkey).
// Later versions only added types, so a file without these types reads like an older file.
const (
	minVersion                  = 1
	maxRedisVersion             = 14
	minValkeyVersion            = 80 // Valkey 9.0; earlier releases write the format of Redis
	maxValkeyVersion            = 81
	firstVersionWithChecksum    = 5
	lastFullySupportedVersion   = 12 // Redis 7.4
	firstVersionWithKeyMetadata = 13
)

const (
	magic       = "REDIS"  // followed by four digits
	magicValkey = "VALKEY" // followed by three digits
)

// valkeyTypeHashTTL is Valkey's type number for a hash with expiring fields. It is the first number
// that has different meanings in Redis and Valkey.
const valkeyTypeHashTTL = 22

// dialect identifies the format of a file or dump: the version, and whether it is a version of
// Redis or of Valkey.
type dialect struct {
	version int
	valkey  bool
}

// parseHeader parses the first nine bytes of a file. ok is false if it is not an RDB file.
func parseHeader(head []byte) (d dialect, ok bool) {
	digits := head[len(magic):]
	d.valkey = string(head[:len(magicValkey)]) == magicValkey
	if d.valkey {
		digits = head[len(magicValkey):]
	} else if string(head[:len(magic)]) != magic {
		return d, false
	}
	version, err := strconv.ParseUint(string(digits), 10, 16)
	d.version = int(version)
	return d, err == nil
}

// dialectOfDump returns the dialect of a dump, which contains only a version.
func dialectOfDump(version uint16) dialect {
	return dialect{version: int(version), valkey: version >= minValkeyVersion}
}

// checkSupported returns ErrVersion unless the version is supported. A supported version may still
// contain unsupported types.
func (d dialect) checkSupported() error {
	switch {
	case d.valkey && d.version >= minValkeyVersion && d.version <= maxValkeyVersion,
		!d.valkey && d.version >= minVersion && d.version <= maxRedisVersion:
		return nil
	}
	return fmt.Errorf("%w: %d of %s; supported are %d to %d of Redis, %d and %d of Valkey",
		ErrVersion, d.version, d.programName(), minVersion, maxRedisVersion, minValkeyVersion, maxValkeyVersion)
}

func (d dialect) programName() string {
	if d.valkey {
		return "Valkey"
	}
	return "Redis"
}

// layoutOf returns the layout, which says how a value is stored, for a type byte in the dialect of
// the file.
func (p *parser) layoutOf(kind byte) (layout, error) {
	f, ok := layouts[kind]
	if p.valkey && kind >= valkeyTypeHashTTL {
		f = layout{kind: HashTTL, read: (*parser).readValkeyHashTTL}
		ok = kind == valkeyTypeHashTTL // Valkey's later types are unknown
	}
	switch {
	case ok:
		return f, nil
	case p.valkey || p.version > lastFullySupportedVersion:
		return f, fmt.Errorf("%w: %d of %s, with the unknown type or opcode %d before byte %d", ErrVersion, p.version, p.programName(), kind, p.offset())
	}
	return f, p.formatError("value of unknown type %d", kind)
}

// skipKeyMetadata skips the data that modules store with the next key (Redis 8.6).
func (p *parser) skipKeyMetadata() error {
	p.info.Metadata++
	classes, err := p.readLength()
	for ; classes > 0 && err == nil; classes-- {
		if err = p.skip(4); err == nil { // the class
			err = p.skipModuleData()
		}
	}
	return err
}
