package replica

// SetLevel makes the node behave like a program that supports only the given log format version.
func (c *Config) SetLevel(level uint8) { c.level = level }
