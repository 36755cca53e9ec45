package chunk

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
)

// appendChecksum appends a valid checksum to b.
func appendChecksum(b []byte) []byte {
	return binary.LittleEndian.AppendUint32(slices.Clone(b), crc32.Checksum(b, crcTable))
}
