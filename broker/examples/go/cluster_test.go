package orders

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// testCluster is a running `tinykraft test-cluster`, as its line of JSON describes it.
type testCluster struct {
	BootstrapServers string `json:"bootstrap_servers"`
	ControlURL       string `json:"control_url"`
	Token            string `json:"token"`
}

// startCluster returns when the brokers serve. They end with the test.
func startCluster(t *testing.T, options ...string) testCluster {
	t.Helper()
	command := exec.Command("tinykraft", append([]string{"test-cluster"}, options...)...)
	command.Stderr = os.Stderr
	// The cluster ends when this pipe closes, so even a test that crashes leaves nothing behind.
	stdin, err := command.StdinPipe()
	must(t, err)
	stdout, err := command.StdoutPipe()
	must(t, err)
	must(t, command.Start())
	t.Cleanup(func() {
		must(t, stdin.Close())
		must(t, command.Wait())
	})

	var cluster testCluster
	if err := json.NewDecoder(stdout).Decode(&cluster); err != nil {
		t.Fatalf("tinykraft test-cluster did not start (%v); see its standard error", err)
	}
	return cluster
}

// call sends a request to the control API, and decodes the response into result unless that is nil.
func (cluster testCluster) call(t *testing.T, method, path, body string, result any) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, cluster.ControlURL+path, strings.NewReader(body))
	must(t, err)
	request.Header.Set("Authorization", "Bearer "+cluster.Token)
	response, err := http.DefaultClient.Do(request)
	must(t, err)
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must(t, err)
	if response.StatusCode != http.StatusOK {
		t.Fatalf("%s %s: %s", method, path, text)
	}
	if result != nil {
		must(t, json.Unmarshal(text, result))
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
