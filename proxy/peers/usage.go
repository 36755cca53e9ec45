package peers

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"pingd/proxy/ratelimit"
)

// To enforce one rate limit across the cluster, each proxy regularly writes a report to the store.
// The report lists its busy clients, which used much of their limit since the previous report, with
// the number of requests that it admitted for each. The other proxies count those requests too.

// rateTTL is the lifetime of a report of busy clients in the store.
const rateTTL = 3 * time.Second

// errInvalidReport is returned for a report that cannot be parsed.
var errInvalidReport = errors.New("invalid report of busy clients")

// encodeUsage formats a report of busy clients as "SEQUENCE CLIENT:COUNT ...", with all numbers in
// base 36. sequence must differ from the sequence number of the previous report.
func encodeUsage(sequence int64, uses []ratelimit.Usage) string {
	var b strings.Builder
	b.WriteString(strconv.FormatInt(sequence, 36))
	for _, u := range uses {
		b.WriteByte(' ')
		b.WriteString(strconv.FormatUint(uint64(u.Client), 36))
		b.WriteByte(':')
		b.WriteString(strconv.FormatUint(uint64(u.Count), 36))
	}
	return b.String()
}

// parseUsage parses the result of encodeUsage.
func parseUsage(text string) (sequence int64, uses []ratelimit.Usage, err error) {
	words := strings.Fields(text)
	if len(words) == 0 || len(words) > ratelimit.MaxReported+1 {
		return 0, nil, errInvalidReport
	}
	if sequence, err = strconv.ParseInt(words[0], 36, 64); err != nil {
		return 0, nil, fmt.Errorf("%w: %w", errInvalidReport, err)
	}
	for _, w := range words[1:] {
		client, count, _ := strings.Cut(w, ":")
		c, err1 := strconv.ParseUint(client, 36, 64)
		n, err2 := strconv.ParseUint(count, 36, 32)
		if err := errors.Join(err1, err2); err != nil {
			return 0, nil, fmt.Errorf("%w: %w", errInvalidReport, err)
		}
		uses = append(uses, ratelimit.Usage{Client: ratelimit.Client(c), Count: uint32(n)})
	}
	return sequence, uses, nil
}
