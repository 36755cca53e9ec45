package resp

// ErrorText returns the text of the error reply for err. It prepends the code ERR unless the text
// already begins with an error code, which is a word in capital letters.
func ErrorText(err error) string {
	text := err.Error()
	for i, b := range []byte(text) {
		switch {
		case b == ' ' && i > 0:
			return text
		case b < 'A' || b > 'Z':
			return "ERR " + text
		}
	}
	return "ERR " + text
}
