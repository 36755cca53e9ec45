package rdb

import (
	"encoding/binary"
	"math"
	"strconv"
)

// A hash with expiring fields (HashTTL) is passed to Visitor.Part one field at a time. The first
// argument is the field's name. The second is its expiry time, as AppendExpiry encodes it, followed
// by its value.

// AppendExpiry appends the expiry time of a field as 8 bytes. at is in Unix milliseconds, or 0 if
// the field does not expire.
func AppendExpiry(dst []byte, at int64) []byte {
	return binary.LittleEndian.AppendUint64(dst, uint64(at))
}

// Expiry splits b into the time that AppendExpiry encoded and the value that follows it.
func Expiry(b []byte) (at int64, val []byte, ok bool) {
	if len(b) < 8 {
		return 0, nil, false
	}
	at = int64(binary.LittleEndian.Uint64(b))
	return at, b[8:], at >= 0
}

// emitExpiringField passes one field to the visitor. The caller has put the field's name in the
// buffer p.a.
func (p *parser) emitExpiringField(at uint64, val []byte) error {
	if at > math.MaxInt64 {
		return p.formatError("expiry of a field is out of range")
	}
	p.b = append(AppendExpiry(p.b[:0], int64(at)), val...)
	return p.visitor.Part(p.a, p.b)
}

// readHashTTL reads a hash with expiring fields, each stored as expiry time, name and value. If
// hasMinExpiry is set, the earliest expiry time comes first, and the others are relative to it.
func (p *parser) readHashTTL(hasMinExpiry bool) error {
	minExpiry, err := p.readMinExpiry(hasMinExpiry)
	if err != nil {
		return err
	}
	n, err := p.readLength()
	var val []byte
	for ; n > 0 && err == nil; n-- {
		at, err := p.readLength()
		if err != nil {
			return err
		}
		// 0 means no expiry. Any other time is stored as time - minimum + 1.
		if hasMinExpiry && at > 0 {
			at += minExpiry - 1
		}
		if p.a, err = p.readString(p.a[:0]); err != nil {
			return err
		}
		if val, err = p.readString(val[:0]); err != nil {
			return err
		}
		if err := p.emitExpiringField(at, val); err != nil {
			return err
		}
	}
	return err
}

func (p *parser) readMinExpiry(hasMinExpiry bool) (uint64, error) {
	if !hasMinExpiry {
		return 0, nil
	}
	return p.readUint64()
}

// readHashTTLListpack reads a hash with expiring fields from a listpack, which has the name, the
// value and the absolute expiry time of each field.
func (p *parser) readHashTTLListpack(hasMinExpiry bool) error {
	if _, err := p.readMinExpiry(hasMinExpiry); err != nil {
		return err
	}
	list, err := p.readString(nil)
	if err != nil {
		return err
	}
	n := 0
	var val []byte
	ok, err := eachInListpack(list, func(element []byte) error {
		n++
		switch n % 3 {
		case 1:
			p.a = append(p.a[:0], element...)
		case 2:
			val = append(val[:0], element...)
		default:
			at, err := strconv.ParseUint(string(element), 10, 63)
			if err != nil {
				return p.formatError("expiry %.32q of a field is not a time", element)
			}
			return p.emitExpiringField(at, val)
		}
		return nil
	})
	if err == nil && (!ok || n%3 != 0) {
		err = p.formatError("malformed packed value")
	}
	return err
}

// readValkeyHashTTL reads Valkey's hash with expiring fields. Each field is stored as name, value
// and expiry time, which is -1 if the field does not expire.
func (p *parser) readValkeyHashTTL(uint64) error {
	n, err := p.readLength()
	var val []byte
	for ; n > 0 && err == nil; n-- {
		if p.a, err = p.readString(p.a[:0]); err != nil {
			return err
		}
		if val, err = p.readString(val[:0]); err != nil {
			return err
		}
		at, err := p.readUint64()
		if err != nil {
			return err
		}
		if int64(at) == -1 {
			at = 0
		}
		if err := p.emitExpiringField(at, val); err != nil {
			return err
		}
	}
	return err
}

// writtenMinExpiry is written as the earliest expiry time of every hash, because Writer has not
// seen the fields yet at that point. A field's time is stored as time - minimum + 1, so with a
// minimum of 1 the times are stored unchanged.
const writtenMinExpiry = 1

func appendExpiringField(dst, name, b []byte) []byte {
	at, val, _ := Expiry(b)
	return appendString(appendString(appendLength(dst, uint64(at)), name), val)
}
