package mqtt

import (
	"os"
	"regexp"
	"strconv"
	"testing"
)

// The manual's table of reason codes has the names that the log uses, and the return codes that
// MQTT 3 clients get.
func TestReasonCodesInManual(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/log-messages.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile(`(?m)^\| (0x([0-9A-F]{2}) [^|]+) \| (\d*)`).FindAllStringSubmatch(string(page), -1)
	if len(rows) == 0 {
		t.Fatal("the page has no table of reason codes")
	}

	for _, row := range rows {
		number, _ := strconv.ParseUint(row[2], 16, 8) // the pattern has validated it
		code, name, returnCode := ReasonCode(number), row[1], row[3]
		if name != code.String() {
			t.Errorf("the table has %q, want %q", name, code)
		}
		if returnCode != "" && returnCode != strconv.Itoa(int(code.ReturnCode())) {
			t.Errorf("%s: the table has return code %s, want %d", code, returnCode, code.ReturnCode())
		}
	}
}
