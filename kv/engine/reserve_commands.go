package engine

import (
	"bytes"

	"pingd/kv/engine/keyspace"
	"pingd/kv/spec"
)

// SwapScript is the script that renews the lease of a virtual address. It changes KEYS[1] from
// ARGV[1] to ARGV[2] and returns the value that the key has afterwards. The empty string stands
// for an absent key.
//
// A full store recognizes the script by its text, and proxies of 0.2 send the same text, so the
// text must not change.
const SwapScript = `local v = redis.call('GET', KEYS[1]) or ''
if v ~= ARGV[1] or v == ARGV[2] then return v end
if ARGV[2] == '' then redis.call('DEL', KEYS[1]) else redis.call('SET', KEYS[1], ARGV[2]) end
return ARGV[2]`

// assignedPairs returns the keys and values, alternating, of a command in database 0 that does
// nothing but set keys to strings among its arguments. It returns nil for every other command.
// APPEND, SETRANGE and the commands of collections are excluded because the size of their result
// depends on the stored value.
func assignedPairs(c *Command) [][]byte {
	cmd, args := c.Resolve(), c.Args
	if c.DB != 0 || cmd == nil || !cmd.ArityOK(len(args)) {
		return nil
	}
	// ONCE stores the reply as well, so it is accepted only with SwapScript, pingd's one use of it.
	if swap := c.WithoutOnce(); isSwap(swap.Resolve(), swap.Args) {
		key, newValue := swap.Args[3], swap.Args[5]
		return [][]byte{key, newValue}
	}
	switch cmd.Name {
	case "set", "setnx", "getset":
		return args[1:3]
	case "setex", "psetex":
		return [][]byte{args[1], args[3]}
	case "mset", "msetnx":
		if len(args)%2 == 1 {
			return args[1:]
		}
	}
	return nil
}

// isSwap reports whether a command is EVAL SwapScript 1 key old new, for a key that only pingd may write.
func isSwap(cmd *spec.Command, args [][]byte) bool {
	return cmd == evalCommand && len(args) == 6 &&
		string(args[1]) == SwapScript && string(args[2]) == "1" && bytes.HasPrefix(args[3], []byte(keyspace.StatePrefix))
}
