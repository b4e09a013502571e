package remoting

// maxFields is the maximum number of fields in a request, including those of the signature.
const maxFields = 24

// field is a field of a request header (extFields). Numbers are not formatted until the request is
// encoded.
type field struct {
	name  string
	text  string
	num   int64
	isNum bool
}

// command is a request that has not been encoded yet. It is designed to stay on the caller's stack.
type command struct {
	code   int32
	flag   int32
	fields [maxFields]field
	n      int // number of fields in use
	body   []byte

	isQuiet bool // a refusal is expected, and is not passed to Options.Refused
}

// str adds a string field. An empty string is omitted, because brokers since 4.9.4 decode it as
// null, and then verify the signature against content that has the word "null" in its place.
func (c *command) str(name, v string) {
	if v == "" {
		return
	}
	c.fields[c.n] = field{name: name, text: v}
	c.n++
}

func (c *command) num(name string, v int64) {
	c.fields[c.n] = field{name: name, num: v, isNum: true}
	c.n++
}

func (c *command) boolean(name string, v bool) {
	if v {
		c.str(name, "true")
	} else {
		c.str(name, "false")
	}
}

// hasTopic reports whether the request is about the given topic.
func (c *command) hasTopic(topic string) bool {
	for i := range c.fields[:c.n] {
		if f := &c.fields[i]; f.name == "topic" || f.name == "b" { // Sends have short field names.
			return f.text == topic
		}
	}
	return false
}

// maxDigits is the maximum length of an int64 in decimal.
const maxDigits = 20

// size returns an upper bound for the length of the frame with a binary header. A JSON header may
// be longer.
func (c *command) size() int {
	n := frameHead + binaryHead + len(c.body)
	for _, f := range c.fields[:c.n] {
		n += 6 + len(f.name) + len(f.text)
		if f.isNum {
			n += maxDigits
		}
	}
	return n
}
