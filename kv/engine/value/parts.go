package value

// Build finishes a value that was created with Type.New and filled with AddElement. It converts a
// string that holds an integer to a Number. It returns nil for an empty container, because a key
// cannot hold one.
func Build(v Value) Value {
	if t, ok := v.(*Text); ok {
		return NewString(t.B)
	}
	if v.Elements() == 0 {
		return nil
	}
	if h, ok := v.(*Hash); ok {
		h.dropEmptyExpiries()
	}
	return v
}

// Split calls emit with v or, if v is larger than size bytes, with parts of about that size. Merge
// reassembles the parts. Split stops at the first error from emit.
func Split(v Value, size int, emit func(Value) error) error {
	if v.Size() <= size {
		return emit(v)
	}
	if t, ok := v.(*Text); ok {
		for b := t.B; len(b) > 0; {
			n := min(len(b), size)
			if err := emit(&Text{B: b[:n], Grown: t.Grown}); err != nil {
				return err
			}
			b = b[n:]
		}
		return nil
	}
	var err error
	part := v.Type().New()
	v.EachElement(func(a, b []byte) bool {
		part.AddElement(a, b)
		if part.Size() >= size {
			err = emit(part)
			part = v.Type().New()
		}
		return err == nil
	})
	if err == nil && part.Elements() > 0 {
		err = emit(part)
	}
	return err
}

// Merge adds the next part to v, which the caller must own. It returns v, or a new value if v was a
// Number. It returns false if the types differ. A merged string is marked as Grown, like any string
// that was modified in place.
func Merge(v, part Value) (Value, bool) {
	if h, ok := v.(*Hash); ok { // fields may have expired since the first part
		more, ok := part.(*Hash)
		if ok {
			h.merge(more)
		}
		return v, ok
	}
	if v.Type().Name != part.Type().Name { // compare names, because a part may turn a stream into redis8StreamType
		return v, false
	}
	if n, ok := v.(*Number); ok {
		v = &Text{B: Bytes(n, nil), Grown: true}
	}
	if t, ok := v.(*Text); ok {
		t.Grown = true
	}
	part.EachElement(func(a, b []byte) bool {
		v.AddElement(a, b)
		return true
	})
	return v, true
}

// Estimate returns the approximate size of v in bytes, extrapolated from its first elements as in
// Redis. Unlike Size, it depends only on the elements, so it is the same on every replica. Scripts
// can store the result, so it must never change.
func Estimate(v Value) int {
	const samples = 5   // elements that are measured
	const overhead = 16 // bytes that are added for each element
	n, size := 0, 0
	v.EachElement(func(a, b []byte) bool {
		n++
		size += overhead + len(a) + len(b)
		return n < samples
	})
	return size * v.Elements() / max(n, 1)
}
