package config

import "pingd/proxy/tlscert"

// ReadText reads a text file in UTF-8 or UTF-16.
func ReadText(name string) (string, error) {
	text, err := ReadFile(name)
	if err != nil {
		return "", err
	}
	return tlscert.DecodeText(text)
}
