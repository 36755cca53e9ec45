package spec

// EachUsedKey calls fn with each key among the arguments that a call may use, and with what the
// call does to it. The call must have a valid number of words. Keys that SORT derives from its
// patterns, and the keys of a command that another command runs, are not included.
//
// Redis's key specifications find some keys by searching for a keyword, without knowing which
// words are operands of other options. A repeated option misleads that search, and so does a key,
// group or consumer that is spelled like a keyword. COMMAND GETKEYS and log entries of format
// version 5 and below depend on those results, so EachKeyFlags keeps them. Permissions are checked
// with EachUsedKey, which reads the options in the same way as the command does.
func (c *Command) EachUsedKey(args [][]byte, fn func(key []byte, f KeyFlags)) {
	switch c.Name {
	case "georadius", "georadiusbymember":
		fn(args[1], RO|Access)
		eachGeoDestination(args[-c.Arity:], fn) // the options follow the -Arity mandatory words
	case "onceincr":
		fn(args[1], RW|Access|Update)
	case "sort":
		fn(args[1], RO|Access)
		if at := findSortDestination(args); at > 0 {
			fn(args[at], OW|Update)
		}
	case "xread", "xreadgroup":
		for _, key := range findStreamKeys(args) {
			fn(key, RO|Access)
		}
	default:
		c.EachKeyFlags(args, fn)
	}
}

// eachGeoDestination calls fn with the operand of every STORE and STOREDIST among the options of
// GEORADIUS or GEORADIUSBYMEMBER.
func eachGeoDestination(options [][]byte, fn func(key []byte, f KeyFlags)) {
	for i := 0; i+1 < len(options); i++ {
		if equalFold(options[i], "STORE") || equalFold(options[i], "STOREDIST") {
			i++
			fn(options[i], OW|Update)
		}
	}
}

// findSortDestination returns the position of the key that SORT stores its result in, or 0.
func findSortDestination(args [][]byte) (at int) {
	for i := 2; i+1 < len(args); i++ {
		switch arg := args[i]; {
		case equalFold(arg, "STORE"):
			i++
			at = i
		case equalFold(arg, "LIMIT"):
			i += 2
		case equalFold(arg, "BY"), equalFold(arg, "GET"):
			i++
		}
	}
	return at
}

// findStreamKeys returns the keys of XREAD or XREADGROUP. Only GROUP has operands that may be
// spelled like an option: the other options take numbers.
func findStreamKeys(args [][]byte) [][]byte {
	for i := 1; i < len(args); i++ {
		switch {
		case equalFold(args[i], "GROUP"):
			i += 2
		case equalFold(args[i], "STREAMS"):
			keysAndIDs := args[i+1:]
			return keysAndIDs[:len(keysAndIDs)/2]
		}
	}
	return nil
}
