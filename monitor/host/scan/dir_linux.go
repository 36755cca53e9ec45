package scan

import (
	"encoding/binary"

	"golang.org/x/sys/unix"
)

// NumericEntries calls fn for each entry of the directory f whose name is a number, such as the
// processes in /proc. It reads the entries into buf and does not allocate.
func NumericEntries(f File, buf []byte, fn func(n int)) error {
	if _, err := unix.Seek(f.fd, 0, unix.SEEK_SET); err != nil {
		return err
	}
	for {
		n, err := unix.Getdents(f.fd, buf)
		switch {
		case err == unix.EINTR:
			continue
		case err != nil:
			return err
		case n <= 0:
			return nil
		}
		// struct linux_dirent64: inode (8 bytes), offset (8), record length (2), type (1), name.
		const lengthOffset, nameOffset = 16, 19
		for b := buf[:n]; len(b) >= nameOffset; {
			size := int(binary.NativeEndian.Uint16(b[lengthOffset:]))
			if size < nameOffset || size > len(b) {
				break
			}
			name := b[nameOffset:size]
			for i, c := range name {
				if c == 0 {
					name = name[:i]
					break
				}
			}
			if IsNumber(name) && len(name) < 10 { // nine digits always fit in an int
				fn(int(Number(name)))
			}
			b = b[size:]
		}
	}
}
