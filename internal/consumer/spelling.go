package consumer

import "cmp"

// Spelling translates the settings that hints name into the form that a bridge's operator has to
// write, such as a directive of a mosquitto.conf. Its keys have the form "key", "key=" or
// "key=value".
type Spelling map[string]string

// Of returns the spelling of a setting, or the setting itself if it needs no translation.
func (s Spelling) Of(setting string) string { return cmp.Or(s[setting], setting) }
