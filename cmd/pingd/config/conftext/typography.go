package conftext

import (
	"regexp"
	"strings"
)

// unicodeSpaces replaces characters that look like a space with a space, and removes invisible
// characters.
var unicodeSpaces = strings.NewReplacer("\u00a0", " ", "\u2002", " ", "\u2003", " ", "\u2007", " ", "\u2009", " ", "\u202f", " ", "\u3000", " ", "\u200b", "", "\ufeff", "")

// These patterns match text in typographic quotes at the start of a word.
var (
	curlyQuotes       = regexp.MustCompile(`(^|[\s=:])[“”„«]([^“”„«»]*)[“”»]`)
	curlySingleQuotes = regexp.MustCompile(`(^|[\s=:])[‘’‚]([^‘’‚]*)[‘’]`)
)

// NormalizeTypography replaces the special spaces and typographic quotes that web pages and word
// processors introduce with their ASCII forms. In a line with an ASCII quote, only the spaces
// before that quote are replaced, because quoted text is literal.
func NormalizeTypography(text string) string {
	if !strings.ContainsAny(text, "\u00a0\u2002\u2003\u2007\u2009\u202f\u3000\u200b\ufeff“”„«‘’‚") {
		return text
	}
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		end := strings.IndexAny(line, "\"'`")
		if end < 0 {
			line = curlyQuotes.ReplaceAllString(unicodeSpaces.Replace(line), `$1"$2"`)
			lines[i] = curlySingleQuotes.ReplaceAllString(line, `$1"$2"`)
		} else {
			lines[i] = unicodeSpaces.Replace(line[:end]) + line[end:]
		}
	}
	return strings.Join(lines, "\n")
}
