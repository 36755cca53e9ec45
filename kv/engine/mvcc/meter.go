package mvcc

// meterInterval is how many steps a scan may take before it asks whether it may continue.
const meterInterval = 4096

// meter adds up the cost of one request and reports it to Env.Afford. The zero value affords
// everything.
type meter struct {
	afford       func(steps, bytes int64) bool
	resultCopies int64 // how often the bytes of a result count
	steps, bytes int64 // not reported yet
	exceeded     bool
}

// newReadMeter returns the meter for a read outside the log.
func newReadMeter() meter {
	var totalSteps, totalBytes int64
	return meter{resultCopies: 1, afford: func(steps, bytes int64) bool {
		totalSteps += steps
		totalBytes += bytes
		return totalSteps <= maxReadSteps && totalBytes <= MaxReadBytes
	}}
}

// spend counts a cost, and reports whether the request may continue. The answer may be out of date
// by meterInterval, so the caller must call settle before it changes anything or returns a result.
func (m *meter) spend(steps, bytes int64) bool {
	m.steps += steps
	m.bytes += bytes
	if m.steps >= meterInterval {
		return m.settle() == nil
	}
	return !m.exceeded
}

// spendSeek counts the search for both ends of a range.
func (m *meter) spendSeek(r KeyRange) { m.spend(seekSteps+r.boundBytes()/keyBytesPerStep, 0) }

// spendResult counts a key in a response.
func (m *meter) spendResult(kv *KeyValue, keysOnly bool) bool {
	size := int64(resultOverhead + len(kv.Key))
	if !keysOnly {
		size += int64(len(kv.Value))
	}
	return m.spend(resultSteps+size/bytesPerStep, size*m.resultCopies)
}

// spendPut counts the creation of a KeyValue.
func (m *meter) spendPut(key, value []byte) bool {
	size := keySize(key, value)
	return m.spend(putSteps+int64(len(key))/keyBytesPerStep+size/bytesPerStep, size+changeBytes)
}

// spendDelete counts the deletion of a key.
func (m *meter) spendDelete(kv *KeyValue) bool {
	steps := deleteSteps + int64(len(kv.Key))/keyBytesPerStep
	if kv.Lease != 0 {
		steps += detachSteps
	}
	return m.spend(steps, keySize(kv.Key, nil)+changeBytes)
}

// settle reports the cost so far, and returns ErrTooMuchWork if it cannot be afforded.
func (m *meter) settle() error {
	if !m.exceeded && m.afford != nil && (m.steps > 0 || m.bytes > 0) {
		m.exceeded = !m.afford(m.steps, m.bytes)
	}
	m.steps, m.bytes = 0, 0
	if m.exceeded {
		return ErrTooMuchWork
	}
	return nil
}
