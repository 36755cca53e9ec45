package resp

import "strings"

// Example appends a sample reply of the named type. It implements DEBUG PROTOCOL, with which
// authors of client libraries test their parsers. The sample values are those of Redis.
func (w *Writer) Example(kind string) {
	// numbers writes 0, 1 and 2. If add is not nil, it is called after each number to write a map's
	// value.
	numbers := func(add func(i int)) {
		for i := range 3 {
			w.Int(int64(i))
			if add != nil {
				add(i)
			}
		}
	}
	switch kind = strings.ToLower(kind); kind {
	case "string":
		w.BulkString("Hello World")
	case "integer":
		w.Int(12345)
	case "double":
		w.Double(3.141)
	case "bignum":
		w.BigNumber([]byte("1234567999999999999999999999999999999"))
	case "null":
		w.Null()
	case "array":
		w.Array(3)
		numbers(nil)
	case "set":
		w.Set(3)
		numbers(nil)
	case "map":
		w.Map(3)
		numbers(func(i int) { w.Bool(i == 1) })
	case "attrib":
		if w.Proto >= RESP3 {
			w.Out = append(w.Out, "|1\r\n"...) // an attribute with one pair
			w.BulkString("key-popularity")
			w.Array(2)
			w.BulkString("key:123")
			w.Int(90)
		}
		w.BulkString("Some real reply following the attribute")
	case "push":
		if w.Proto < RESP3 {
			w.Fail("ERR RESP2 is not supported by this command")
			return
		}
		w.Push(2)
		w.BulkString("server-cpu-usage")
		w.Int(42)
		w.BulkString("Some real reply following the push reply")
	case "verbatim":
		w.Verbatim("This is a verbatim\nstring")
	case "true", "false":
		w.Bool(kind == "true")
	default:
		w.Fail("ERR Wrong protocol type name. Please use one of the following: " +
			"string|integer|double|bignum|null|array|set|map|attrib|push|verbatim|true|false")
	}
}
