// Fills the ids of what the learner has created on /api into Swagger UI's parameters and request bodies.
//
// `ids` maps the path of a collection, such as "/v1/articles", to the id that the last POST to it has returned.
// A field changes only while it has the value that this page gave it, so whatever the learner has typed stays.
"use strict";

class IdFields {
  static COLLECTIONS = {
    article_id: "/v1/articles",
    comment_id: "/v1/comments",
    board_id: "/v1/boards",
    user_id: "/v1/accounts",
    writer_id: "/v1/accounts",
  };

  #swagger;
  #spec;
  #ids = {};
  #given = new Map(); // The values that have replaced the examples, by operation and field.

  constructor(swagger, spec) {
    this.#swagger = swagger;
    this.#spec = spec;
  }

  // A field whose collection is not in `ids` gets its example back.
  fillIn(ids) {
    this.#ids = ids;
    for (const [path, operations] of Object.entries(this.#spec.paths)) {
      for (const [method, operation] of Object.entries(operations)) {
        operation.parameters?.forEach((parameter, index) => this.#fillInParameter([path, method], parameter, index));
        this.#fillInBody([path, method]);
      }
    }
  }

  // Returns the example of a request body with the learner's ids, or undefined if the example has no ids.
  defaultBody(pathMethod) {
    const examples = this.#idsOfExample(pathMethod);
    if (examples.length === 0) return undefined;
    const body = { ...this.#example(pathMethod) };
    for (const [name, example] of examples) body[name] = this.#given.get(`${pathMethod} body ${name}`) ?? example;
    return JSON.stringify(body, null, 2);
  }

  #fillInParameter(pathMethod, parameter, index) {
    const collection = this.#collectionOfParameter(pathMethod[0], parameter);
    // An optional filter by board or writer stays empty, or lists and search would seem to have lost the other posts.
    if (!parameter.required && collection !== "/v1/articles") return;
    const { specActions, specSelectors } = this.#swagger;
    const key = `${pathMethod} ${parameter.in} ${parameter.name}`;
    const example = parameter.example ?? "";
    const given = this.#given.get(key) ?? example;
    const wanted = this.#ids[collection] ?? example;
    // The value is undefined until the operation is opened, and null once the field is emptied.
    const shown = specSelectors.parameterWithMeta(pathMethod, parameter.name, parameter.in).get("value");
    const isUntouched = shown === undefined || shown === given || (shown === null && given === "");
    if (wanted === given || !isUntouched) return;
    this.#given.set(key, wanted);
    // Swagger UI looks a value up by the parameter's name, but prefers one by its identity once the operation is open.
    const identity = specSelectors.specJsonWithResolvedSubtrees().getIn(["paths", ...pathMethod, "parameters", index]);
    specActions.changeParam(pathMethod, parameter.name, parameter.in, wanted || null);
    specActions.changeParamByIdentity(pathMethod, identity, wanted || null);
  }

  #collectionOfParameter(path, { name }) {
    // This also finds the collections of a user's own service, whatever their parameters are called.
    const [parent, rest] = path.split(`/{${name}}`);
    if (rest !== undefined && this.#spec.paths[parent]?.post) return parent;
    if (name === "subject_id") return parent.replace("/follows", "");
    if (name === "ids") return path === "/v1/members" ? "/v1/accounts" : "/v1/articles";
    return IdFields.COLLECTIONS[name];
  }

  // The text is edited, and not parsed, so that the learner's layout stays, even in a body that is not valid JSON yet.
  #fillInBody(pathMethod) {
    const { oas3Actions, oas3Selectors } = this.#swagger;
    for (const [name, example] of this.#idsOfExample(pathMethod)) {
      const text = oas3Selectors.requestBodyValue(...pathMethod) || this.defaultBody(pathMethod);
      const key = `${pathMethod} body ${name}`;
      const given = this.#given.get(key) ?? example;
      const reported = /"kind"\s*:\s*"comment"/.test(text) ? "/v1/comments" : "/v1/articles";
      const wanted = this.#ids[name === "subject_id" ? reported : IdFields.COLLECTIONS[name]] ?? example;
      if (wanted === given) continue;
      this.#given.set(key, wanted);
      const field = new RegExp(`("${name}"\\s*:\\s*)"([^"]*)"`);
      const value = text.replace(field, (whole, start, id) => (id === given ? start + JSON.stringify(wanted) : whole));
      oas3Actions.setRequestBodyValue({ value, pathMethod });
      // Opening the operation would otherwise replace a body that the learner has not edited with the example.
      oas3Actions.setRetainRequestBodyValueFlag({ value: true, pathMethod });
    }
  }

  #idsOfExample(pathMethod) {
    const fields = Object.entries(this.#example(pathMethod) ?? {});
    return fields.filter(([name]) => Object.hasOwn(IdFields.COLLECTIONS, name) || name === "subject_id");
  }

  #example([path, method]) {
    return this.#spec.paths[path][method].requestBody?.content["application/json"]?.example;
  }
}
