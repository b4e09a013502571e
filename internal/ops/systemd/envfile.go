package systemd

import "strings"

// parseEnvironmentFile reads the assignments of an EnvironmentFile, as systemd.exec(5) describes
// them. Like systemd, it ignores the lines that it does not understand.
func parseEnvironmentFile(text string) map[string]string {
	variables := map[string]string{}
	for text != "" {
		text = strings.TrimLeft(text, " \t\r\n")
		end := strings.IndexAny(text+"\n", "\r\n")
		name, _, assigns := strings.Cut(text[:end], "=")
		if !assigns || isComment(text) {
			text = text[end:]
			continue
		}
		var value string
		value, text = cutValue(text[len(name)+1:])
		variables[strings.TrimRight(name, " \t")] = value
	}
	return variables
}

// cutValue returns the value at the start of text, and what follows it. Quotes count only before
// the first unquoted character.
func cutValue(text string) (value, rest string) {
	var b strings.Builder
	for {
		text = strings.TrimLeft(text, " \t")
		if text == "" || (text[0] != '"' && text[0] != '\'') {
			break
		}
		value, text = cutQuoted(text)
		b.WriteString(value)
	}

	significant := b.Len() // white space at the end is not part of the value
	i := 0
	for ; i < len(text) && text[i] != '\n' && text[i] != '\r'; i++ {
		escaped := text[i] == '\\' && i+1 < len(text)
		if escaped {
			i++
		}
		if text[i] != '\n' && text[i] != '\r' {
			b.WriteByte(text[i])
		}
		if escaped || (text[i] != ' ' && text[i] != '\t') {
			significant = b.Len()
		}
	}
	return b.String()[:significant], text[i:]
}

// cutQuoted is like cutValue, for text that begins with a quote.
func cutQuoted(text string) (value, rest string) {
	var b strings.Builder
	for i := 1; i < len(text); i++ {
		switch {
		case text[i] == text[0]:
			return b.String(), text[i+1:]
		case text[0] == '"' && text[i] == '\\' && i+1 < len(text) && strings.IndexByte("\"\\`$\n", text[i+1]) >= 0:
			i++
			if text[i] != '\n' {
				b.WriteByte(text[i])
			}
		default:
			b.WriteByte(text[i])
		}
	}
	return b.String(), ""
}
