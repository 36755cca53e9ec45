package config

import (
	"strconv"
	"strings"

	"pingd/kv/engine"
)

// minMemoryLimit is the smallest valid memory limit. With less, the store would refuse every write.
const minMemoryLimit = 1 << 20

// MemoryLimit returns the limits set by --store-maxmemory, --store-maxmemory-policy and the
// --store-budget flags. An invalid size counts as 0.
func (o *StoreOptions) MemoryLimit() engine.Limit {
	limit := engine.Limit{Policy: strings.ToLower(strings.TrimSpace(o.StoreMaxmemoryPolicy)), BudgetSteps: int64(o.StoreBudgetSteps)}
	limit.Bytes, _ = parseSize(o.StoreMaxmemory)
	limit.BudgetBytes, _ = parseSize(o.StoreBudgetMemory)
	return limit
}

// parseSize parses a size with Redis's units, ignoring case. It also accepts a space before the
// unit, and the units KiB, MiB and GiB.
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

// checkMemorySize validates a setting that is a memory size, or 0 for the default.
func (v *validator) checkMemorySize(name, text string) {
	switch bytes, ok := parseSize(text); {
	case !ok:
		v.invalid(name, text, "must be a whole number with a unit: kb, mb or gb", "2gb")
	case bytes > 0 && bytes < minMemoryLimit:
		v.invalid(name, text, "is "+strconv.FormatInt(bytes, 10)+" bytes; must be at least 1mb, or 0 for a share of the machine's memory", suggestSize(text))
	}
}

// suggestSize returns the value that was probably meant by a size that is too small. A bare number
// of up to five digits was probably meant as megabytes.
func suggestSize(size string) string {
	if strings.Trim(size, "0123456789") == "" && len(size) <= 5 {
		return size + "mb"
	}
	return "2gb"
}
