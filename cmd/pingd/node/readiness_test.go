package node

import (
	"bytes"
	"context"
	"log/slog"
	"regexp"
	"strings"
	"testing"
	"time"

	"pingd/integration/testkit"
)

// The log says "ready" after the start and after a long outage, and warns five seconds into an
// outage and then once a minute. A brief outage, such as an election, is not logged. The empty
// cases of the switch below are the outages.
func TestReadinessIsLogged(t *testing.T) {
	testkit.Simulate(t, func(t *testing.T) {
		var out bytes.Buffer
		log := slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		}}))
		began := time.Now()
		reasons := func() []string { // depends on the time since the start
			switch at := time.Since(began); {
			case at < time.Second: // a start
			case at < 20*time.Second:
				return nil
			case at < 21*time.Second: // an election
			case at < 40*time.Second:
				return nil
			case at < 110*time.Second: // a long outage
			default:
				return nil
			}
			return []string{"store: no leader known"}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		if err := (readinessLog{reasons, log}).run(ctx); err != nil {
			t.Error(err)
		}
		const cause = `level=WARN msg="cannot serve" cause="store: no leader known" for=`
		want := "level=INFO msg=ready\n" + cause + "5s\n" + cause + "1m5s\n" + "level=INFO msg=ready\n"
		if got := regexp.MustCompile(`m5s\.\d+`).ReplaceAllString(out.String(), "m5s"); strings.TrimSpace(got) != strings.TrimSpace(want) {
			t.Errorf("got\n%swant\n%s", got, want)
		}
	})
}
