//go:build deep

package conformance

import "testing"

// These tests repeat TestSlowRequestBody and TestBackendStopsReading on real sockets and with the
// event loops. They fail if a busy machine pauses the client for a second, so they run only with
// the build tag deep.

func TestSlowRequestBodyInRealTime(t *testing.T) { onBothEngines(t, testSlowRequestBody) }

func TestBackendStopsReadingInRealTime(t *testing.T) { onEveryEngine(t, testBackendStopsReading) }
