package config

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
)

var (
	// headerName matches the name and colon that begin a header [RFC 9110, 5.1].
	headerName = regexp.MustCompile("^[\\w!#$%&'*+.^`|~-]+[\\s\\v\\x{85}\\pZ]*:")
	// embeddedHeader matches a header that follows another one without a semicolon.
	embeddedHeader = regexp.MustCompile(`(^|[\s,|])[A-Za-z][\w-]*:\s|,\s*[A-Z][\w-]*:|\s[Xx]-[\w-]+:`)
	// parameters matches a value in which each semicolon begins a parameter such as charset=utf-8.
	// A name with a capital letter or x- is more likely a header with = in place of its colon.
	parameters = regexp.MustCompile(`^[^;]*(;\s*([a-wyz_]|x\w)[\w.*-]*=[^;]*)*$`)
)

// headerLists parses HTTP headers. Their users reject the malformed ones.
func headerLists() kind[[]string] {
	return kind[[]string]{
		allowed: "name: value pairs separated by semicolons",
		parse:   func(s string) ([]string, error) { return splitHeaders(s), nil },
		format:  func(all []string) string { return strings.Join(all, ";") },
		suspect: func(all []string) string {
			for i, header := range all {
				if why := suspectHeader(header); why != "" {
					return fmt.Sprintf("header %d %s", i+1, why)
				}
			}
			return ""
		},
	}
}

// splitHeaders splits at each semicolon that a name and a colon follow. Any other semicolon is part
// of a value, and a backslash before it is taken for an escape.
func splitHeaders(s string) (all []string) {
	for piece := range strings.SplitSeq(s, ";") {
		switch text, last := strings.TrimSpace(piece), len(all)-1; {
		case text == "":
		case last < 0 || headerName.MatchString(text):
			all = append(all, piece)
		default:
			all[last] = strings.TrimSuffix(all[last], `\`) + ";" + piece
		}
	}
	for i := range all {
		all[i] = strings.TrimSpace(all[i])
	}
	return all
}

// suspectHeader does not quote the header, which may be secret.
func suspectHeader(header string) string {
	name, value, _ := strings.Cut(header, ":")
	value = strings.TrimSpace(value)
	switch {
	case !headerName.MatchString(header) || !unicode.IsLetter(rune(header[0])):
		return "does not begin with a plain name and a colon"
	case value == "":
		return "has no value"
	case likelyMistake(value) != "":
		return likelyMistake(value)
	case strings.Contains(value, " //"):
		return endsInComment
	case embeddedHeader.MatchString(value):
		return "seems to contain another header: separate headers with semicolons"
	case strings.HasSuffix(value, `\`), strings.HasSuffix(value, ","):
		return "ends in a backslash or a comma, which is part of the value"
	case strings.Count(value, `"`)%2 == 1, strings.Contains(value, `Bearer "`), strings.Contains(value, "Bearer '"):
		return "contains quotes, which are part of the value"
	case !parameters.MatchString(value) && !strings.EqualFold(name, "Cookie"):
		return "continues after a semicolon: if another header begins there, write it as name: value"
	}
	return suspectCharacter(value)
}
