package rdb

import "hash/crc64"

// crcTable is the table of the reflected Jones polynomial, which Redis uses.
var crcTable = crc64.MakeTable(0x95ac9329ac4bc9b5)

// checksum adds p to sum, a CRC64 as Redis computes it. Unlike the standard library, Redis starts
// at 0 and does not invert the result.
func checksum(sum uint64, p []byte) uint64 { return ^crc64.Update(^sum, crcTable, p) }
