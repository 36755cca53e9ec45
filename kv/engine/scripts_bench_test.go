package engine

import "testing"

// BenchmarkRateLimiter applies entries of one command each: a rate limiter's script or, for
// comparison, a plain increment.
func BenchmarkRateLimiter(b *testing.B) {
	script := `local n = redis.call('INCR', KEYS[1])
		if tonumber(n) == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
		return {n, redis.call('PTTL', KEYS[1])}`
	for name, words := range map[string][]string{
		"script": {"EVAL", script, "1", "key", "1000000"},
		"INCR":   {"INCR", "key"},
	} {
		b.Run(name, func(b *testing.B) {
			e := New(Options{})
			cmds := []Command{{Proto: 2, Args: args(words...)}}
			var out Replies
			for range b.N {
				out.Reset()
				e.Apply(Stamp{UnixMilli: 1000}, cmds, &out)
			}
		})
	}
}
