package health

import "time"

// rampScale multiplies all weights, so that a backend that is ramping up can have a fraction of its
// weight.
const rampScale = 100

// Ramp returns the effective weight, multiplied by rampScale, of a backend that has been up for the
// time up. The weight grows linearly from the smallest possible value, and reaches its full value
// after slow (HAProxy's "slowstart").
func Ramp(weight int, up, slow time.Duration) int {
	full := weight * rampScale
	if up >= slow || full == 0 {
		return full
	}
	return max(1, int(int64(full)*int64(max(up, 0))/int64(slow)))
}
