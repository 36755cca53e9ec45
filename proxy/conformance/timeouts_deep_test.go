//go:build deep

package conformance

import "testing"

// These tests fail if the client pauses for a second, so they run on real sockets only in this tier.

func TestSlowRequestBodyInRealTime(t *testing.T) { onBothEngines(t, testSlowRequestBody) }

func TestBackendStopsReadingInRealTime(t *testing.T) { onEveryEngine(t, testBackendStopsReading) }
