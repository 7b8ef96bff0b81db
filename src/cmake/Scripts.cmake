# SPDX-License-Identifier: MIT
# Embeds the Lua scripts of src/store/redis/scripts in a generated header, without their comments. The SHA-1 for EVALSHA is
# computed here, so that klock need not compute it at each start.
#
# Each file NAME.lua that is neither in `library` nor a short_*.lua becomes one script. Its first line decides how:
#   "-- On its own"          The script is the file alone.
#   "-- With log.lua alone"  base.lua, open.lua and log.lua are put in front of the file.
#   anything else            All files of `library` are put in front. The file becomes the body of a function, whose result
#                            is returned through with_notes() of holds.lua.
# In the last case a fast path short_NAME.lua, if there is one, comes right after keys.lua. It either returns the script's
# reply, or uses `break` to go on to NAME.lua. In a fast path the line "--include wake" is replaced by wake.lua, and
# "--include open" by open.lua.
function(klock_embed_scripts directory output)
  set(library base keys open log common wake queue holds restore)
  foreach(name IN LISTS library)
    file(READ ${directory}/${name}.lua ${name})
  endforeach()
  file(GLOB scripts CONFIGURE_DEPENDS ${directory}/*.lua)
  set(text "// Generated from ${directory}; do not edit.\n#pragma once\n\n#include \"store/redis/schema/script.hpp\"\n\nnamespace klock::redis::scripts {\n\n")
  foreach(script IN LISTS scripts)
    set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${script})
    get_filename_component(name ${script} NAME_WE)
    if(name IN_LIST library OR name MATCHES "^short_")
      continue()
    endif()
    file(READ ${script} body)
    if(body MATCHES "^-- On its own")
      set(whole "${body}")
    elseif(body MATCHES "^-- With log.lua alone")
      set(whole "${base}${open}${log}${body}")
    else()
      set(short "")
      if(EXISTS ${directory}/short_${name}.lua)
        file(READ ${directory}/short_${name}.lua short)
        string(REPLACE "--include wake" "${wake}" short "${short}")
        string(REPLACE "--include open" "${open}" short "${short}")
      endif()
      set(whole "${base}${keys}repeat\n${short}until true\n${open}${log}${common}${wake}${queue}${holds}${restore}local function main()\n${body}end\nreturn with_notes(main())\n")
    endif()
    string(REGEX REPLACE "--[^\n]*" "" whole "${whole}")
    string(REGEX REPLACE "\n[ \t]+" "\n" whole "${whole}")
    string(REGEX REPLACE "\n+" "\n" whole "${whole}")
    string(SHA1 sha "${whole}")
    string(APPEND text "inline constexpr char k_${name}_text[] = R\"lua(${whole})lua\";\n"
                       "inline constexpr Script k_${name}{\"${sha}\", k_${name}_text};\n\n")
  endforeach()
  string(APPEND text "}  // namespace klock::redis::scripts\n")
  file(CONFIGURE OUTPUT ${output} CONTENT "${text}" @ONLY)
endfunction()
