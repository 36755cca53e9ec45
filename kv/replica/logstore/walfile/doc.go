// Package walfile verifies the segments of raft-wal, so that damage is found before raft-wal opens
// them. A segment is a sequence of frames:
//
//	header (32) | entry ... commit | entry ... commit | ... | entry ... index commit
//	                └── a batch ──┘                          └── ends a full segment
//
// Each frame has a header of 8 bytes, and a commit frame contains a CRC-32C of its batch. raft-wal
// 0.4 verifies only the last checksum, and treats everything from the first malformed frame on as a
// torn write, which is a write that a crash has interrupted. A flipped bit would therefore either
// be served or cause the loss of all later entries, although they were acknowledged.
//
// VerifyTail distinguishes damage from a torn write. A torn write is the last write, and it lacks
// complete sectors, which still contain the zeros of the new file. A wrong checksum therefore means
// damage if a valid batch follows, if one flipped bit explains it, or if no sector is missing.
//
// The tail is the segment to which entries are appended. A full segment is sealed: its index frame
// holds a table of the offsets of its entries. The log's index is a separate file that lists the
// segments.
//
// The package opens no files. It reads from an io.ReaderAt.
package walfile
