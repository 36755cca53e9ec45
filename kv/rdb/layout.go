package rdb

import (
	"math"
	"strconv"
)

// layout describes how the values with one type byte are stored.
type layout struct {
	kind    Kind
	counted bool // the value begins with the number of its elements
	// read passes the parts of the value to the visitor. n is the number of elements if counted is set.
	read func(p *parser, n uint64) error
}

// The number of strings that make up one part of a value.
const (
	oneString  = 1 // an element of a list or a set
	twoStrings = 2 // a field and its value, or a member and its score
)

// layouts contains every type that can be parsed. Module values written before Redis 4.0 are
// missing: only the module itself can parse them.
var layouts = map[byte]layout{
	typeString: {kind: String, read: func(p *parser, _ uint64) error { return p.readSingleElement() }},

	typeHash:         {kind: Hash, counted: true, read: func(p *parser, n uint64) error { return p.readElements(n, twoStrings) }},
	typeHashZipmap:   {kind: Hash, read: packedReader(eachInZipmap, twoStrings)},
	typeHashZiplist:  {kind: Hash, read: packedReader(eachInZiplist, twoStrings)},
	typeHashListpack: {kind: Hash, read: packedReader(eachInListpack, twoStrings)},

	typeList:        {kind: List, counted: true, read: func(p *parser, n uint64) error { return p.readElements(n, oneString) }},
	typeListZiplist: {kind: List, read: packedReader(eachInZiplist, oneString)},
	typeQuicklist:   {kind: List, read: (*parser).readQuicklist},
	typeQuicklist2:  {kind: List, read: (*parser).readQuicklist2},

	typeSet:         {kind: Set, counted: true, read: func(p *parser, n uint64) error { return p.readElements(n, oneString) }},
	typeSetIntset:   {kind: Set, read: packedReader(eachInIntset, oneString)},
	typeSetListpack: {kind: Set, read: packedReader(eachInListpack, oneString)},

	typeZSet:         {kind: SortedSet, counted: true, read: func(p *parser, n uint64) error { return p.readScoredMembers(n, (*parser).readTextScore) }},
	typeZSet2:        {kind: SortedSet, counted: true, read: func(p *parser, n uint64) error { return p.readScoredMembers(n, (*parser).readBinaryScore) }},
	typeZSetZiplist:  {kind: SortedSet, read: packedReader(eachInZiplist, twoStrings)},
	typeZSetListpack: {kind: SortedSet, read: packedReader(eachInListpack, twoStrings)},

	typeStream:  {kind: Stream, read: func(p *parser, _ uint64) error { return p.readStream(1) }},
	typeStream2: {kind: Stream, read: func(p *parser, _ uint64) error { return p.readStream(2) }},
	typeStream3: {kind: Stream, read: func(p *parser, _ uint64) error { return p.readStream(3) }},

	typeStream4: {kind: NewerStream, read: func(p *parser, _ uint64) error { return p.readStream(4) }},
	typeStream5: {kind: NewerStream, read: func(p *parser, _ uint64) error { return p.readStream(5) }},

	typeModule2: {kind: Module, read: (*parser).skipModuleValue},

	typeHashTTL:        {kind: HashTTL, read: func(p *parser, _ uint64) error { return p.readHashTTL(true /* hasMinExpiry */) }},
	typeHashTTLPreGA:   {kind: HashTTL, read: func(p *parser, _ uint64) error { return p.readHashTTL(false /* hasMinExpiry */) }},
	typeHashTTLPack:    {kind: HashTTL, read: func(p *parser, _ uint64) error { return p.readHashTTLListpack(true /* hasMinExpiry */) }},
	typeHashTTLPackPre: {kind: HashTTL, read: func(p *parser, _ uint64) error { return p.readHashTTLListpack(false /* hasMinExpiry */) }},
}

// readSingleElement reads one string and passes it to the visitor as a part. A part is one element
// of a value, such as a list element or a field with its value. p.a and p.b are the reused buffers
// for its one or two strings.
func (p *parser) readSingleElement() (err error) {
	if p.a, err = p.readString(p.a[:0]); err != nil {
		return err
	}
	return p.visitor.Part(p.a, nil)
}

// readElements reads n parts, each of which consists of one or two strings.
func (p *parser) readElements(n uint64, strings int) (err error) {
	for ; n > 0; n-- {
		if p.a, err = p.readString(p.a[:0]); err != nil {
			return err
		}
		b := []byte(nil)
		if strings == twoStrings {
			if p.b, err = p.readString(p.b[:0]); err != nil {
				return err
			}
			b = p.b
		}
		if err := p.visitor.Part(p.a, b); err != nil {
			return err
		}
	}
	return nil
}

// A packedIterator calls emit for each element of a packed value, which is one string that contains
// a whole small collection. It reports whether that string is well-formed.
type packedIterator func(b []byte, emit func([]byte) error) (ok bool, err error)

// packedReader returns a read function for a packed value in which each part consists of one or two
// elements.
func packedReader(each packedIterator, strings int) func(*parser, uint64) error {
	return func(p *parser, _ uint64) error { return p.readPacked(each, strings) }
}

func (p *parser) readPacked(each packedIterator, strings int) (err error) {
	if p.a, err = p.readString(p.a[:0]); err != nil {
		return err
	}
	pairOpen := false // p.b holds the first string of a part
	ok, err := each(p.a, func(element []byte) error {
		if strings == oneString {
			return p.visitor.Part(element, nil)
		}
		pairOpen = !pairOpen
		if pairOpen {
			p.b = append(p.b[:0], element...)
			return nil
		}
		return p.visitor.Part(p.b, element)
	})
	if err == nil && (!ok || pairOpen) {
		err = p.formatError("malformed packed value")
	}
	return err
}

// readQuicklist reads a list that is stored as a sequence of ziplists.
func (p *parser) readQuicklist(uint64) error {
	n, err := p.readLength()
	for ; n > 0 && err == nil; n-- {
		err = p.readPacked(eachInZiplist, oneString)
	}
	return err
}

// readQuicklist2 reads a list that is stored as a sequence of listpacks and single large elements.
func (p *parser) readQuicklist2(uint64) error {
	n, err := p.readLength()
	for ; n > 0 && err == nil; n-- {
		var container uint64
		if container, err = p.readLength(); err != nil {
			return err
		}
		switch container {
		case 1: // QUICKLIST_NODE_CONTAINER_PLAIN
			err = p.readSingleElement()
		case 2: // QUICKLIST_NODE_CONTAINER_PACKED
			err = p.readPacked(eachInListpack, oneString)
		default:
			err = p.formatError("list node of unknown container %d", container)
		}
	}
	return err
}

// readScoredMembers reads n members, each followed by a score.
func (p *parser) readScoredMembers(n uint64, score func(*parser) (float64, error)) (err error) {
	for ; n > 0; n-- {
		if p.a, err = p.readString(p.a[:0]); err != nil {
			return err
		}
		f, err := score(p)
		if err != nil {
			return err
		}
		p.b = strconv.AppendFloat(p.b[:0], f, 'g', -1, 64)
		if err := p.visitor.Part(p.a, p.b); err != nil {
			return err
		}
	}
	return nil
}

func (p *parser) readBinaryScore() (float64, error) {
	bits, err := p.readUint64()
	return math.Float64frombits(bits), err
}

// readTextScore reads a score in the format of Redis before 4.0: a length followed by decimal text.
// Three special lengths stand for NaN and the infinities.
func (p *parser) readTextScore() (float64, error) {
	n, err := p.readByte()
	if err != nil {
		return 0, err
	}
	switch n {
	case 253:
		return math.NaN(), nil
	case 254:
		return math.Inf(1), nil
	case 255:
		return math.Inf(-1), nil
	}
	if p.b, err = p.appendBytes(p.b[:0], uint64(n)); err != nil {
		return 0, err
	}
	f, err := strconv.ParseFloat(string(p.b), 64)
	if err != nil {
		return 0, p.formatError("score %.32q is not a number", p.b)
	}
	return f, nil
}

// Codes in the data of a module (rdb.h, RDB_MODULE_OPCODE_*).
const (
	moduleEOF    = 0
	moduleSigned = 1
	moduleNumber = 2
	moduleFloat  = 3
	moduleDouble = 4
	moduleString = 5
)

// skipModuleValue skips the value of a module: the module's ID, then its data.
func (p *parser) skipModuleValue(uint64) error {
	if err := p.skipLengths(1); err != nil {
		return err
	}
	return p.skipModuleData()
}

func (p *parser) skipModuleData() error {
	for {
		code, err := p.readLength()
		if err != nil {
			return err
		}
		switch code {
		case moduleEOF:
			return nil
		case moduleSigned, moduleNumber:
			err = p.skipLengths(1)
		case moduleFloat:
			err = p.skip(4)
		case moduleDouble:
			err = p.skip(8)
		case moduleString:
			err = p.skipString()
		default:
			err = p.formatError("module data of unknown kind %d", code)
		}
		if err != nil {
			return err
		}
	}
}
