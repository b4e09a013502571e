package mqtt

// AppendPingreq appends a PINGREQ, which is the same in all versions.
func AppendPingreq(dst []byte) []byte { return append(dst, byte(PINGREQ)<<4, 0) }
