package rawconn

// GrowStack grows the stack of a new goroutine in one step to the size that a request needs.
// Otherwise the stack would double several times, and be copied each time. The result has no
// meaning; it only keeps the compiler from removing the array.
//
//go:noinline
func GrowStack() byte {
	var room [9 << 10]byte
	return room[Now()&1] // an index that the compiler cannot predict
}
