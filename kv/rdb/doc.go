// Package rdb reads and writes RDB files, the dump format of Redis (rdb.c, rdb.h).
//
// Read parses a complete file, with every type and encoding, and verifies the checksum at its end.
// It passes the contents to a Visitor, one key at a time and each value as a sequence of parts (a
// part is one list element, one hash field, and so on). It reads all files of Redis up to RDB
// version 12. It reads newer files, and the files of Valkey, unless they contain a type that was
// added later. Writer writes version 9, which Valkey and Redis 5.0 or later can load.
//
//	"REDIS0009" | aux ... | select db | resize | [expiry] type key value ... | EOF | CRC64
//
// A dump is a single value in the same encoding, as the commands DUMP and RESTORE exchange it.
//
// Reading and writing are streamed. Memory grows with the largest single element, never with a
// length that the file merely claims. The package depends neither on the store nor on the file
// system.
package rdb
