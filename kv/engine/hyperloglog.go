package engine

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"pingd/kv/engine/value"
)

// hyperloglogCommands work on strings in Redis's HyperLogLog format: a header and 16,384 small
// registers, which are either packed (dense) or run-length encoded (sparse). Adding an element
// raises one register, a union takes the maximum of each register, and the count is estimated from
// a histogram of the register values. eachHLLRun visits the registers in runs of n equal values v.
var hyperloglogCommands = commandFuncs{
	"pfadd":      cmdPFAdd,
	"pfcount":    cmdPFCount,
	"pfdebug":    cmdPFDebug,
	"pfselftest": cmdPFSelfTest,
	"pfmerge":    cmdPFMerge,
}

const msgCorruptHLL = "INVALIDOBJ Corrupted HLL object detected"

// viewHyperLogLog returns the HyperLogLog string of a key, or nil if the key is absent. If the key
// holds something else, it replies with an error and ok is false.
func (c *Call) viewHyperLogLog(key []byte) (b []byte, ok bool) {
	ent, ok := c.GetString(key)
	if ent == nil {
		return nil, ok
	}
	b = value.Bytes(ent.Val, nil)
	if !isHLL(b) {
		c.Fail("WRONGTYPE Key is not a valid HyperLogLog string value.")
		return nil, false
	}
	c.require(len(b)/hllBytesPerStep, 0)
	return b, true
}

// hllBytesPerStep is how many bytes of a HyperLogLog are decoded in a step.
const hllBytesPerStep = 8

func (c *Call) putHyperLogLog(key, b []byte) {
	putString(c, c.Get(key), key, &value.Text{B: b, Grown: true}, "pfadd")
}

// cmdPFAdd implements PFADD key [element ...].
func cmdPFAdd(c *Call) {
	b, ok := c.viewHyperLogLog(c.Args[1])
	if !ok {
		return
	}
	changed := b == nil
	if changed {
		b = hllEmpty()
	}
	for _, element := range c.Args[2:] {
		if b[hllEncodingAt] != hllDense { // each element rewrites the sparse form
			c.require(len(b)/2, 0)
		}
		register, v := hllElement(element)
		next, ok := hllSet(b, register, v, changed /* owned: b is a private copy by now */)
		if !ok {
			c.Fail(msgCorruptHLL)
			return
		}
		if next != nil {
			b, changed = next, true
		}
	}
	if changed {
		c.putHyperLogLog(c.Args[1], b)
	}
	c.replyBool(changed)
}

// cmdPFCount implements PFCOUNT key [key ...]. With several keys it counts their union.
func cmdPFCount(c *Call) {
	var histogram hllHistogram
	if len(c.Args) == 2 {
		b, ok := c.viewHyperLogLog(c.Args[1])
		switch {
		case !ok:
		case b == nil:
			c.Int(0)
		case !eachHLLRun(b, func(v uint8, n int) { histogram[v] += n }):
			c.Fail(msgCorruptHLL)
		default:
			c.Int(histogram.estimate())
		}
		return
	}
	var registers hllRegisterArray
	if _, ok := c.mergeHyperLogLogs(&registers); ok {
		for _, v := range registers {
			histogram[v]++
		}
		c.Int(histogram.estimate())
	}
}

// mergeHyperLogLogs merges the HyperLogLogs of all arguments into registers. dense reports whether
// any of them has the dense encoding.
func (c *Call) mergeHyperLogLogs(registers *hllRegisterArray) (dense, ok bool) {
	if !c.requireWork(len(c.Args) * kilobytes(hllRegisters)) {
		return false, false
	}
	c.require(hllRegisters/4, 0)
	for _, key := range c.Args[1:] {
		b, ok := c.viewHyperLogLog(key)
		if !ok {
			return false, false
		}
		if b == nil {
			continue
		}
		dense = dense || b[hllEncodingAt] == hllDense
		if !registers.merge(b) {
			c.Fail(msgCorruptHLL)
			return false, false
		}
	}
	return dense, true
}

// cmdPFMerge implements PFMERGE destination [key ...]. The destination is one of the sources.
func cmdPFMerge(c *Call) {
	var registers hllRegisterArray
	dense, ok := c.mergeHyperLogLogs(&registers)
	if !ok {
		return
	}
	b := registers.encode()
	if dense {
		b = registers.dense()
	}
	c.putHyperLogLog(c.Args[1], b)
	c.OK()
}

// cmdPFDebug implements PFDEBUG GETREG|DECODE|ENCODING|TODENSE key, which Redis's tests use.
func cmdPFDebug(c *Call) {
	b, ok := c.viewHyperLogLog(c.Args[2])
	if !ok {
		return
	}
	if b == nil {
		c.Fail("ERR The specified key does not exist")
		return
	}
	switch arg := c.Args[1]; {
	case isWord(arg, "ENCODING"):
		c.Status(map[byte]string{hllDense: "dense", hllSparse: "sparse"}[b[hllEncodingAt]])
	case isWord(arg, "DECODE") && b[hllEncodingAt] == hllDense:
		c.Fail("ERR HLL encoding is not sparse")
	case isWord(arg, "DECODE"):
		var runs []string
		eachHLLRun(b, func(v uint8, n int) {
			switch {
			case v > 0:
				runs = append(runs, fmt.Sprintf("v:%d,%d", v, n))
			// Redis's notation for a run of zeros that needs two bytes
			case n > 64:
				runs = append(runs, fmt.Sprintf("Z:%d", n))
			default:
				runs = append(runs, fmt.Sprintf("z:%d", n))
			}
		})
		c.BulkString(strings.Join(runs, " "))
	case isWord(arg, "GETREG"), isWord(arg, "TODENSE"):
		var r hllRegisterArray
		if !r.merge(b) {
			c.Fail(msgCorruptHLL)
			return
		}
		if b[hllEncodingAt] == hllSparse {
			c.putHyperLogLog(c.Args[2], r.dense())
		}
		if isWord(arg, "TODENSE") {
			c.replyBool(b[hllEncodingAt] == hllSparse)
			return
		}
		c.Array(len(r))
		for _, v := range r {
			c.Int(int64(v))
		}
	default:
		c.Fail("ERR Unknown PFDEBUG subcommand '" + string(arg) + "'")
	}
}

// cmdPFSelfTest implements PFSELFTEST. It adds distinct elements to plain registers and to an
// encoded HyperLogLog, and checks that both agree and that the estimate is close to the true count.
func cmdPFSelfTest(c *Call) {
	const elements, maxError = 100_000, 0.05 // six times the standard error
	if !c.requireWork(elements) {
		return
	}
	hll := hllEmpty()
	var registers hllRegisterArray
	nextCheck := 10
	for n := 1; n <= elements; n++ {
		register, v := hllElement(strconv.AppendInt(nil, int64(n), 10))
		registers[register] = max(registers[register], v)
		changed, ok := hllSet(hll, register, v, true /* owned */)
		if !ok {
			c.Fail("TESTFAILED an element could not be added")
			return
		}
		if changed != nil {
			hll = changed
		}
		if n < nextCheck {
			continue
		}
		nextCheck *= 10
		var plain, encoded hllHistogram
		for _, v := range registers {
			plain[v]++
		}
		eachHLLRun(hll, func(v uint8, n int) { encoded[v] += n })
		got := plain.estimate()
		if plain != encoded || math.Abs(float64(got-int64(n))) > max(maxError*float64(n), 1) {
			c.Fail(fmt.Sprintf("TESTFAILED %d elements are counted as %d, and as %d in the other form", n, got, encoded.estimate()))
			return
		}
	}
	c.OK()
}
