package resp

import (
	"strconv"

	"github.com/tidwall/redcon"
)

// RedisVersion is the version of Redis whose behaviour pingd follows.
const RedisVersion = "7.0.15"

// Protocol versions of a connection (Redis command HELLO).
const (
	RESP2 = 2
	RESP3 = 3
)

// AppendInt appends an integer reply.
func AppendInt(dst []byte, n int64) []byte { return redcon.AppendInt(dst, n) }

// AppendBulk appends a bulk string reply.
func AppendBulk(dst, b []byte) []byte { return redcon.AppendBulk(dst, b) }

// AppendBulkString appends a bulk string reply.
func AppendBulkString(dst []byte, s string) []byte { return redcon.AppendBulkString(dst, s) }

// appendStatus appends a simple string reply; s holds no CR or LF.
func appendStatus(dst []byte, s string) []byte { return redcon.AppendString(dst, s) }

// AppendError appends an error reply. msg begins with its code (ERR, WRONGTYPE
// ...); CR and LF in it become spaces.
func AppendError(dst []byte, msg string) []byte { return redcon.AppendError(dst, msg) }

// AppendArray appends the header of an array of n replies.
func AppendArray(dst []byte, n int) []byte { return redcon.AppendArray(dst, n) }

// AppendNull appends the null reply: a null bulk string in RESP2, _ in RESP3.
func AppendNull(dst []byte, proto uint8) []byte {
	if proto >= RESP3 {
		return append(dst, "_\r\n"...)
	}
	return append(dst, "$-1\r\n"...)
}

// appendNullArray appends the null array reply (*-1 in RESP2, _ in RESP3).
func appendNullArray(dst []byte, proto uint8) []byte {
	if proto >= RESP3 {
		return append(dst, "_\r\n"...)
	}
	return append(dst, "*-1\r\n"...)
}

// appendMap appends the header of a map of n pairs. In RESP2 a map is an array of 2n elements.
func appendMap(dst []byte, proto uint8, n int) []byte {
	if proto >= RESP3 {
		return appendHeader(dst, '%', n)
	}
	return appendHeader(dst, '*', 2*n)
}

// AppendPush appends the header of an out-of-band message of n elements. In RESP2 such a message is
// an array.
func AppendPush(dst []byte, proto uint8, n int) []byte {
	if proto >= RESP3 {
		return appendHeader(dst, '>', n)
	}
	return appendHeader(dst, '*', n)
}

func appendHeader(dst []byte, kind byte, n int) []byte {
	dst = append(dst, kind)
	dst = strconv.AppendInt(dst, int64(n), 10)
	return append(dst, '\r', '\n')
}
