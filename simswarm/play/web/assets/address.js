// Keeps the lesson and its current step in the page's address: ?lesson=failover&step=3.

/** Return the number of a `LessonState`'s current step, or of the last one if all are done. */
const findStepNumber = ({ done, steps }) => Math.min(done + 1, steps.length);

/** Make the address name a `LessonState`, or no lesson if it is null. */
function writeAddress(lesson, catalogue) {
  const address = new URL(location.href);
  address.searchParams.delete("lesson");
  address.searchParams.delete("step");
  if (lesson) {
    address.searchParams.set("lesson", catalogue[lesson.position].name);
    address.searchParams.set("step", findStepNumber(lesson));
  }
  history.replaceState(null, "", address);
}

/**
 * Return the `position` and `step` that the address asks for, or null if the session should stay
 * at `lesson`, its `LessonState`. Show a notice if the address is invalid.
 */
function readAddress(lesson, catalogue) {
  const query = new URLSearchParams(location.search);
  const [name, text] = [query.get("lesson"), query.get("step")];
  if (!name && !text) return null;
  const position = catalogue.findIndex((summary) => summary.name === name);
  if (position < 0) {
    const problem = name ? `There is no lesson '${name}'.` : "The address has no lesson=NAME.";
    showNotice(`${problem} The lessons are: ${catalogue.map(({ name }) => name).join(", ")}.`);
    return null;
  }
  const count = catalogue[position].step_count;
  const isValid = /^\d+$/.test(text) && Number(text) >= 1 && Number(text) <= count;
  if (text !== null && !isValid)
    showNotice(`There is no step '${text}'. The lesson ${name} has the steps 1 to ${count}.`);
  const step = isValid ? Number(text) : 1;
  if (lesson?.position !== position) return { position, step };
  // A reload must discard nothing, even if the session has moved on since the address was written.
  const isLink = performance.getEntriesByType("navigation")[0]?.type === "navigate";
  return isLink && isValid && step !== findStepNumber(lesson) ? { position, step } : null;
}
