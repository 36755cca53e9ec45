package server

import (
	"bytes"
	"strconv"
)

// WritePolicy says how a follower handles the writes of clients.
type WritePolicy string

// The policies.
const (
	ForwardWrites WritePolicy = ""         // forward them to the leader
	ReplyReadOnly WritePolicy = "readonly" // -READONLY, as a Redis replica with replica-read-only yes
	ReplyMoved    WritePolicy = "moved"    // -MOVED slot host:port, as a node of Redis Cluster
)

// ParseWritePolicy returns the policy for the value of a setting, which is "forward", "readonly",
// "moved" or empty.
func ParseWritePolicy(setting string) WritePolicy {
	if setting == "forward" {
		return ForwardWrites
	}
	return WritePolicy(setting)
}

// followerWriteError returns the error reply to a write that a follower rejects. key is the
// command's first key, or nil. addr is the leader's address, if a leader is known.
func followerWriteError(p WritePolicy, key []byte, addr string, known bool) string {
	switch {
	case p == ReplyReadOnly:
		return "READONLY You can't write against a read only replica."
	case !known || addr == "":
		return "CLUSTERDOWN The cluster is down"
	}
	return "MOVED " + strconv.Itoa(int(hashSlot(key))) + " " + addr
}

// hashSlots is the number of hash slots of Redis Cluster.
const hashSlots = 16384

// hashSlot returns the hash slot of a key, as defined by the sections "Key distribution model" and
// "Hash tags" of the Redis Cluster specification. A nil key has slot 0.
func hashSlot(key []byte) uint16 {
	if open := bytes.IndexByte(key, '{'); open >= 0 {
		if length := bytes.IndexByte(key[open+1:], '}'); length > 0 {
			key = key[open+1 : open+1+length]
		}
	}
	if key == nil {
		return 0
	}
	return crc16(key) % hashSlots
}

// crc16 is CRC-16/XMODEM: polynomial 0x1021, initial value 0, nothing reflected.
func crc16(b []byte) uint16 {
	var crc uint16
	for _, c := range b {
		crc ^= uint16(c) << 8
		for range 8 {
			if crc&0x8000 != 0 {
				crc = crc<<1 ^ 0x1021
			} else {
				crc <<= 1
			}
		}
	}
	return crc
}
