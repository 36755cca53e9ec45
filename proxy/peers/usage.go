package peers

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"pingd/proxy/ratelimit"
)

// rateTTL is the lifetime of a report of busy clients in the store.
const rateTTL = 3 * time.Second

// errReport is returned for an invalid report.
var errReport = errors.New("invalid report of busy clients")

// encodeUses formats a report of busy clients as "NUMBER CLIENT:COUNT ...", with all numbers in
// base 36. number must differ from that of the previous report.
func encodeUses(number int64, uses []ratelimit.Use) string {
	var b strings.Builder
	b.WriteString(strconv.FormatInt(number, 36))
	for _, u := range uses {
		b.WriteByte(' ')
		b.WriteString(strconv.FormatUint(uint64(u.Client), 36))
		b.WriteByte(':')
		b.WriteString(strconv.FormatUint(uint64(u.Count), 36))
	}
	return b.String()
}

// parseUses parses the result of encodeUses.
func parseUses(text string) (number int64, uses []ratelimit.Use, err error) {
	words := strings.Fields(text)
	if len(words) == 0 || len(words) > ratelimit.MaxReported+1 {
		return 0, nil, errReport
	}
	if number, err = strconv.ParseInt(words[0], 36, 64); err != nil {
		return 0, nil, fmt.Errorf("%w: %w", errReport, err)
	}
	for _, w := range words[1:] {
		client, count, _ := strings.Cut(w, ":")
		c, err1 := strconv.ParseUint(client, 36, 64)
		n, err2 := strconv.ParseUint(count, 36, 32)
		if err := errors.Join(err1, err2); err != nil {
			return 0, nil, fmt.Errorf("%w: %w", errReport, err)
		}
		uses = append(uses, ratelimit.Use{Client: ratelimit.Client(c), Count: uint32(n)})
	}
	return number, uses, nil
}
