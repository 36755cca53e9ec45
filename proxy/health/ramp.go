package health

import "time"

// rampScale multiplies all weights, so that a backend that is ramping up can have a fraction of its
// weight.
const rampScale = 100

// Ramp returns the effective weight, multiplied by rampScale, of a backend that has been up for the
// duration upFor. The weight grows linearly from the smallest possible value, and reaches its full
// value after slowStart (HAProxy's "slowstart").
func Ramp(weight int, upFor, slowStart time.Duration) int {
	full := weight * rampScale
	if upFor >= slowStart || full == 0 {
		return full
	}
	return max(1, int(int64(full)*int64(max(upFor, 0))/int64(slowStart)))
}
