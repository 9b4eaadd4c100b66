// Tells a browser that cannot run the lab so. This is not a module, because such a browser may not load those.

var needsImportMap = document.querySelector("script[type=importmap]") !== null;
var hasImportMaps = "supports" in HTMLScriptElement && HTMLScriptElement.supports("importmap");
var isRecent = "findLast" in Array.prototype && CSS.supports("height", "1dvh");

document.getElementById("old-browser").hidden = isRecent && (hasImportMaps || !needsImportMap);
