package testkit

import "time"

// Real durations depend on what else the machine does. So end-to-end tests only report them, and the
// same tests enforce them with the build tag deep, which is meant for a quiet machine.

// CheckDuration logs how long something took in real time. With the build tag deep, the test fails
// if that is longer than promised.
func CheckDuration(t TB, what string, took, promised time.Duration) {
	t.Helper()
	took = took.Round(time.Millisecond)
	if Deep && took > promised {
		t.Errorf("%s: %s, promised at most %s", what, took, promised)
		return
	}
	t.Logf("%s: %s", what, took)
}

// Timeout returns the timeout for a step that is promised to take less than promised: that
// duration with the build tag deep, and otherwise Patience.
func Timeout(promised time.Duration) time.Duration {
	if Deep {
		return promised
	}
	return Patience
}
