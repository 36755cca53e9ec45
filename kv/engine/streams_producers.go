package engine

import (
	"bytes"
	"crypto/sha256"
	"slices"
	"strconv"

	"pingd/kv/engine/value"
)

// Redis 8 makes XADD safe to retry. With "IDMP producer id", the stream remembers the idempotent ID
// and does not add a second entry for it. With "IDMPAUTO producer", that ID is a hash of the entry.
// XCFGSET sets how many IDs the stream remembers, and for how long.

// parseProducer parses the option IDMPAUTO or IDMP at argument i. It returns the number of
// arguments that it consumed, 0 if there is no such option, or -1 after replying with an error.
func (c *Call) parseProducer(a *xaddArgs, i int) (words int) {
	option := "IDMPAUTO"
	more := len(c.Args) - 1 - i // the number of arguments after the option
	switch arg := c.Args[i]; {
	case c.Level < redis8Level || c.Spec.Name != "xadd":
		return 0
	case isWord(arg, "IDMP") && more > 1:
		option, words = "IDMP", 3
		a.idempotentID = c.Args[i+2]
	case isWord(arg, "IDMPAUTO") && more > 0:
		a.autoID, words = true, 2
	default:
		return 0
	}
	missing := ""
	switch {
	case a.producer != nil:
		c.Fail("ERR syntax error, IDMP/IDMPAUTO specified multiple times")
		return -1
	case len(c.Args[i+1]) == 0:
		missing = "producer"
	case option == "IDMP" && len(a.idempotentID) == 0:
		missing = "idempotent"
	}
	if missing != "" {
		c.Fail("ERR syntax error, " + option + " requires a non-empty " + missing + " ID")
		return -1
	}
	a.producer = c.Args[i+1]
	return words
}

// autoIdempotentID returns the idempotent ID that IDMPAUTO gives to an entry. It does not depend on
// the order of the fields.
func autoIdempotentID(fields [][]byte) []byte {
	pairs := make([][]byte, 0, len(fields)/2)
	for i := 0; i < len(fields); i += 2 {
		pairs = append(pairs, value.AppendBytes(value.AppendBytes(nil, fields[i]), fields[i+1]))
	}
	slices.SortFunc(pairs, bytes.Compare)
	sum := sha256.Sum256(bytes.Join(pairs, nil))
	return sum[:16]
}

// cmdXCfgSet implements XCFGSET key [IDMP-DURATION seconds] [IDMP-MAXSIZE count].
func cmdXCfgSet(c *Call) {
	v, ok := view[*value.Stream](c, c.Args[1])
	if !ok {
		return
	}
	if v == nil {
		c.Fail(msgNoKey)
		return
	}
	if len(c.Args) == 2 {
		c.Fail("ERR At least one parameter must be specified")
		return
	}
	var seconds, maxIDs int64
	for i := 2; i < len(c.Args); i += 2 {
		switch arg := c.Args[i]; {
		case isWord(arg, "IDMP-DURATION") && i+1 < len(c.Args):
			ok = c.argProducerLimit(i, &seconds, value.MaxSeconds, "seconds")
		case isWord(arg, "IDMP-MAXSIZE") && i+1 < len(c.Args):
			ok = c.argProducerLimit(i, &maxIDs, value.MaxNames, "entries")
		default:
			c.Fail(msgSyntax)
			return
		}
		if !ok {
			return
		}
	}
	edit(c, c.Args[1], noEvent, func(v *value.Stream) bool {
		v.Producers.Configure(seconds, maxIDs)
		return true
	})
	c.OK()
}

// argProducerLimit parses the number that follows option i of XCFGSET, and stores it in dst. The
// number must be between 1 and limit.
func (c *Call) argProducerLimit(i int, dst *int64, limit int64, unit string) bool {
	option := string(bytes.ToUpper(c.Args[i]))
	if *dst != 0 {
		c.Fail("ERR " + option + " specified multiple times")
		return false
	}
	n, ok := c.ArgInt(i + 1)
	if ok && (n < 1 || n > limit) {
		c.Fail("ERR " + option + " must be between 1 and " + strconv.FormatInt(limit, 10) + " " + unit)
		return false
	}
	*dst = n
	return ok
}
