package api_test

import (
	"net/http"
	"testing"
	"testing/synctest"
)

func TestJSONPayloads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t, nil)
		device := s.node.Connect("device")
		device.Subscribe("cmd", 0)
		const object = `{"z": 12345678901234567890, "a":[1.50,"<\u00e9>",null]}`
		for field, want := range map[string]string{
			object: object, `[]`: `[]`, `{}`: `{}`, `21.50`: `21.50`, `0`: `0`, `false`: `false`,
			`null`: ``, `""`: ``, `"null"`: `null`, `"{\"a\":1}"`: `{"a":1}`, `"b24=","encoding":"base64"`: `on`,
		} {
			body := `{"topic":"cmd","payload": ` + field + ` }`
			if status, b := s.request(http.MethodPost, "/publish", "", body); status != http.StatusOK {
				t.Fatalf("%s: %d %s", body, status, b)
			}
			device.ExpectMessage("cmd", want, 0)
			result := s.startRequest(t.Context(), "", body)
			reply(device, device.ExpectMessage("cmd", want, 0), "done")
			s.expectReply(result, "done")
		}
		for _, path := range []string{"/publish", "/request"} {
			if status, b := s.request(http.MethodPost, path, "", `{"topic":"cmd","payload":1234,"encoding":"base64"}`); status != 400 {
				t.Errorf("%s took a number for Base64: %d %s", path, status, b)
			}
		}
		result := s.startRequest(t.Context(), "", `{"topic":"cmd","payload":{"id":"{id}"},"responseTopic":"r/{id}"}`)
		command := device.Receive()
		reply(device, command, string(command.Payload))
		s.expectReply(result, `{"id":"`+string(command.CorrelationData)+`"}`)
	})
}
