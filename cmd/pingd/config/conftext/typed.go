package conftext

import (
	"regexp"
	"strings"
)

// Spaces of web pages and word processors, which look like one or like nothing.
var otherSpaces = strings.NewReplacer("\u00a0", " ", "\u2002", " ", "\u2003", " ", "\u2007", " ", "\u2009", " ", "\u202f", " ", "\u3000", " ", "\u200b", "", "\ufeff", "")

// Quotes of word processors around a word; within other quotes they are text.
var (
	curlyQuotes  = regexp.MustCompile(`(^|[\s=:])[“”„«]([^“”„«»]*)[“”»]`)
	curlyStrokes = regexp.MustCompile(`(^|[\s=:])[‘’‚]([^‘’‚]*)[‘’]`)
)

// AsTyped returns a text with the spaces and quotes that were meant, where a web page or a word processor has put
// others. What stands in plain quotes stays.
func AsTyped(text string) string {
	if !strings.ContainsAny(text, "\u00a0\u2002\u2003\u2007\u2009\u202f\u3000\u200b\ufeff“”„«‘’‚") {
		return text
	}
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		end := strings.IndexAny(line, "\"'`")
		if end < 0 {
			line = curlyQuotes.ReplaceAllString(otherSpaces.Replace(line), `$1"$2"`)
			lines[i] = curlyStrokes.ReplaceAllString(line, `$1"$2"`)
		} else {
			lines[i] = otherSpaces.Replace(line[:end]) + line[end:]
		}
	}
	return strings.Join(lines, "\n")
}
