// The form of one playground lesson: the user predicts what a fault will do, triggers it, and sees the result and its reason. Its
// texts have the keys `NAME-question`, `NAME-answer-…`, `NAME-press`, `NAME-so-…` and `NAME-why` in texts.json.
"use strict";

class Lesson {
  // `answers` are the names of the choices. `play()` runs the experiment, and resolves to { answer, figures }. `say` translates.
  constructor({ name, answers, code, play, say }) {
    Object.assign(this, { name, answers, code, play, say });
    this.element = make("form", { class: "lesson", onsubmit: (event) => this.press(event) });
    this.choice = null;
    this.verdict = null;
    this.isPlaying = false;
    // True while another lesson runs on the same cluster.
    this.isBlocked = false;
    this.draw();
  }

  block(isBlocked) {
    this.isBlocked = isBlocked;
    if (this.verdict === null) this.button.disabled = this.choice === null || this.isPlaying || isBlocked;
  }

  text(part, about) {
    return this.say(`${this.name}-${part}`, about);
  }

  draw() {
    const options = this.answers.map((answer) => make("label", {},
      make("input", { type: "radio", name: "answer", value: answer, checked: this.choice === answer, disabled: this.isPlaying || this.verdict !== null,
        onchange: () => { this.choice = answer; this.button.disabled = this.isBlocked; } }),
      this.text(`answer-${answer}`)));
    this.button = make("button", { class: "danger", disabled: this.choice === null || this.isPlaying || this.isBlocked }, this.isPlaying ? this.say("watch") : this.text("press"));
    this.element.replaceChildren(make("fieldset", {}, make("legend", {}, this.text("question")), ...options),
      this.verdict === null ? this.button : this.verdictElement(), make("p", { class: "hidden", role: "status" }, this.isPlaying ? this.say("watch") : ""));
  }

  verdictElement() {
    const { answer, figures } = this.verdict;
    const isRight = answer === this.choice;
    return make("div", { class: "verdict", role: "status" },
      make("p", {}, make("b", {}, this.say(isRight ? "as-predicted" : "not-as-predicted")), ` ${this.answers.includes(answer) ? this.text(`so-${answer}`, figures) : this.say("broken", figures)}`),
      make("p", {}, this.text("why", figures)),
      make("p", { class: "quiet" }, this.say("code"), " ", make("code", {}, this.code)),
      make("button", { type: "button", onclick: () => this.again() }, this.say("once-more")));
  }

  async press(event) {
    event.preventDefault();
    this.isPlaying = true;
    this.draw();
    this.verdict = await this.play();
    this.isPlaying = false;
    this.draw();
    this.element.scrollIntoView({ block: "nearest" });
    // The pressed button was removed, so restore the keyboard focus.
    if (document.activeElement === document.body) this.element.querySelector("button").focus({ preventScroll: true });
  }

  again() {
    [this.choice, this.verdict] = [null, null];
    this.draw();
    this.element.querySelector("input").focus();
  }
}
