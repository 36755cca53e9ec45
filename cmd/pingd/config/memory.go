package config

import (
	"strconv"
	"strings"

	"pingd/kv/engine"
)

// leastMemory is the smallest limit of a store: less would refuse every write.
const leastMemory = 1 << 20

// MemoryLimit returns the limits that --store-maxmemory, --store-maxmemory-policy and the budget
// set. Sizes that are not valid count as 0.
func (o *StoreOptions) MemoryLimit() engine.Limit {
	limit := engine.Limit{Policy: strings.ToLower(strings.TrimSpace(o.StoreMaxmemoryPolicy)), BudgetSteps: int64(o.StoreBudgetSteps)}
	limit.Bytes, _ = parseSize(o.StoreMaxmemory)
	limit.BudgetBytes, _ = parseSize(o.StoreBudgetMemory)
	return limit
}

// parseSize parses a size with the units of Redis, in any case, also after a space, and written as
// KiB, MiB and GiB.
func parseSize(text string) (bytes int64, ok bool) {
	size := strings.ToLower(strings.TrimSpace(text))
	if number, unit, ok := strings.Cut(size, " "); ok && !strings.ContainsAny(unit, "0123456789") {
		size = number + strings.TrimSpace(unit)
	}
	if binary, ok := strings.CutSuffix(size, "ib"); ok {
		size = binary + "b"
	}
	return engine.ParseBytes(size)
}

// memorySize checks a setting that is a size of memory, or 0 for the default.
func (v *validator) memorySize(name, text string) {
	switch bytes, ok := parseSize(text); {
	case !ok:
		v.invalid(name, text, "must be a whole number with a unit: kb, mb or gb", "2gb")
	case bytes > 0 && bytes < leastMemory:
		v.invalid(name, text, "is "+strconv.FormatInt(bytes, 10)+" bytes; must be at least 1mb, or 0 for a share of the machine's memory", withUnit(text))
	}
}

// withUnit returns what was most likely meant by a size that is too small.
func withUnit(size string) string {
	if strings.Trim(size, "0123456789") == "" && len(size) <= 5 {
		return size + "mb"
	}
	return "2gb"
}
